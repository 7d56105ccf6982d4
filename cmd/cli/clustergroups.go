package cli

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/system/clock"
)

func moveGroupCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "move-group GROUP",
		Short: "Move a replica of a Raft group to another node, or add or remove one",
		Long: `With --from and --to, the second node gets a replica, and the first then loses its own. With only
--to, the group gets one more replica, and with only --from one fewer; that also cancels a move to
the node. The nodes complete a move even if this command ends.`,
		Args: cobra.ExactArgs(1),
	}
	var q wire.ClusterChange
	cmd.Flags().Uint64Var(&q.From, "from", 0, "the node that loses its replica")
	cmd.Flags().Uint64Var(&q.To, "to", 0, "the node that gets a replica")
	cmd.Flags().BoolVar(&q.ReadReplica, "read-replica", false, "the new replica does not vote")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		named, err := namedGroup(args[0])
		if err != nil {
			return err
		}
		q.Group = named.Group
		return moveGroups(cmd, "/move-group", q, false)
	}
	addMoveFlags(cmd, &q)
	return cmd
}

func rebalanceCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "rebalance",
		Short: "Spread the Raft groups evenly over the nodes, after adding one or before removing one",
		Long: `Each group but the first gets cluster.replicas voters, in different zones if the nodes set
cluster.rack. Without that setting or --replicas, a group keeps its number of voters, and one that is
on all nodes stays there. The nodes complete the moves even if this command ends.`,
		Args: cobra.NoArgs,
	}
	var q wire.ClusterChange
	var without []uint
	cmd.Flags().IntVar(&q.Replicas, "replicas", 0, "the number of voters of each group, by default cluster.replicas")
	cmd.Flags().UintSliceVar(&without, "without", nil, "the nodes that are to lose their voters, such as 3 or 3,4")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		q.Without = nodeNumbers(without)
		return moveGroups(cmd, "/rebalance", q, true)
	}
	addMoveFlags(cmd, &q)
	return cmd
}

func addMoveFlags(cmd *cobra.Command, q *wire.ClusterChange) {
	addServerFlags(cmd)
	cmd.Flags().BoolVar(&q.AcceptDataLoss, acceptLossFlag, false, "skip the check of the other copies before a replica leaves without a replacement")
	cmd.Flags().Bool("json", false, "print the server's last reply as JSON")
	cmd.Flags().Bool("no-wait", false, `return when the moves are planned; "kalam cluster status" shows their progress`)
}

func nodeNumbers(flag []uint) (nodes []uint64) {
	for _, n := range flag {
		nodes = append(nodes, uint64(n))
	}
	return nodes
}

// movePoll is how often a command asks for the progress of moves, and movePatience how many of these
// requests in a row may fail, as while the node restarts.
const (
	movePoll     = 500 * time.Millisecond
	movePatience = 120
)

const slowShrink = "waiting for the cluster; if a group loses a replica, its other nodes first read and check their data"

// moveGroups sends a change and waits for its moves. With again, it repeats both until there are none,
// because a rebalance leaves out the groups that were being moved.
func moveGroups(cmd *cobra.Command, path string, q wire.ClusterChange, again bool) error {
	for {
		stop := announce(cmd, slowShrink)
		reply, err := changeCluster(cmd, path, q)
		stop()
		if err != nil {
			return err
		}
		if boolFlag(cmd, "no-wait") || len(reply.moves(q.Group)) == 0 {
			return reply.print(cmd)
		}
		if reply, err = awaitMoves(cmd, reply, q.Group); err != nil {
			return fmt.Errorf(`%w; the moves continue, and "kalam cluster status" shows them`, err)
		}
		if !again {
			return reply.print(cmd)
		}
	}
}

// awaitMoves reports progress until a group has no moves, or no group if that is 0.
func awaitMoves(cmd *cobra.Command, reply clusterReply, group uint64) (clusterReply, error) {
	var shown []string
	for failures, polls := 0, 0; len(reply.moves(group)) > 0; polls++ {
		if moves := reply.moves(group); polls%4 == 0 {
			for _, line := range moves {
				if !slices.Contains(shown, line) {
					fmt.Fprintln(cmd.ErrOrStderr(), line)
				}
			}
			shown = moves
		}
		if !clock.Sleep(cmd.Context(), movePoll) {
			return reply, cmd.Context().Err()
		}
		next, err := sendCluster(cmd, http.MethodGet, "", nil)
		if failures++; err == nil && next.code == http.StatusOK {
			reply, failures = next, 0
		}
		if failures == movePatience {
			return reply, errors.New("the node does not answer")
		}
	}
	return reply, nil
}

// moves describes the replicas that are not active, of one group or of all if that is 0.
func (r clusterReply) moves(group uint64) (lines []string) {
	var s wire.ClusterStatus
	if r.code != http.StatusOK || json.Unmarshal(r.body, &s) != nil {
		return nil // print reports it
	}
	for _, g := range s.Groups {
		for _, replica := range g.Replicas {
			if replica.State != "active" && (group == 0 || group == g.Group) {
				lines = append(lines, fmt.Sprintf("group %d: %s", g.Group, describeReplica(replica)))
			}
		}
	}
	return lines
}

// describeReplica returns the number of a replica's node, followed by all that is unusual.
func describeReplica(r wire.GroupReplica) string {
	var notes []string
	switch {
	case r.Implied:
		notes = append(notes, "read replica for views or policies")
	case r.ReadReplica:
		notes = append(notes, "read replica")
	}
	if r.State != "active" {
		notes = append(notes, r.State)
	}
	if r.Replaces != 0 {
		notes = append(notes, fmt.Sprintf("replaces node %d", r.Replaces))
	}
	if r.Progress != "" {
		notes = append(notes, r.Progress)
	}
	if len(notes) == 0 {
		return fmt.Sprintf("node %d", r.Node)
	}
	return fmt.Sprintf("node %d (%s)", r.Node, strings.Join(notes, "; "))
}

// printPlacement lists the nodes of the groups that are not on all.
func printPlacement(w io.Writer, groups []wire.RaftGroup) {
	for _, g := range groups {
		var nodes []string
		for _, r := range g.Replicas {
			nodes = append(nodes, describeReplica(r))
		}
		if nodes != nil {
			fmt.Fprintf(w, "group %d is on %s\n", g.Group, strings.Join(nodes, ", "))
		}
	}
}
