package cli

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptrace"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/jedib0t/go-pretty/v6/table"
	"github.com/jedib0t/go-pretty/v6/text"
	"github.com/spf13/cobra"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/cluster"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/server"
)

// keepDirectory is printed after a removal or a replacement.
const keepDirectory = `Keep the data directory of node %d, if it has one, or copy it before you empty it. No check of a
running node proves that it will start again, so keep it until the remaining nodes have restarted or
a new backup has passed "kalam backup verify".
If none of them starts, run "kalam cluster recover" on that directory. It may lack recent writes and
the Parquet files of the last flushes. Recovery reports missing files; copy them from another node.
`

func clusterCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "cluster",
		Short: "Show and change the nodes of a cluster",
		Long:  "init and recover work on the local data directory. The other commands go to the node at --url, which may be any that runs, and print the status of the cluster.",
		Args:  cobra.NoArgs,
	}
	cmd.AddCommand(
		clusterVerb("status", "List the nodes, with their roles, addresses and positions", 0, nil),
		clusterVerb("add NODE=HOST:PORT", "Add a node at the address of its cluster.raft; it votes when it has caught up", 1, addedNode),
		clusterVerb("remove NODE", "Remove a node for good; its process ends", 1, namedNode),
		clusterVerb("replace NODE", "Let a node start again after its data were lost or damaged: stop it, run this, copy and empty its data directory, start it", 1, namedNode),
		clusterVerb("promote NODE", "Make a read replica a voter", 1, namedNode),
		clusterVerb("transfer NODE", "Make a node the leader", 1, namedNode),
		clusterVerb("drain NODE", "Move all leaders off a node, and keep them off until undrain", 1, namedNode),
		clusterVerb("undrain NODE", "Let a drained node lead again", 1, namedNode),
		clusterVerb("add-group [GROUP]", "Add the next Raft group, or all groups up to a number; a group cannot be removed", 1, namedGroup),
		clusterVerb("pause-expiry", "Delete no data because of its age until resume-expiry", 0, noArgument),
		clusterVerb("resume-expiry", "Let ttl, retention and history delete data again, also after a restore", 0, noArgument),
		moveGroupCommand(), rebalanceCommand(), clusterInitCommand(), clusterRecoverCommand(),
	)
	return cmd
}

// clusterVerb makes a subcommand; change reads its argument, nil for the status.
func clusterVerb(use, short string, args int, change func(string) (wire.ClusterChange, error)) *cobra.Command {
	cmd := &cobra.Command{Use: use, Short: short, Args: cobra.ExactArgs(args)}
	verb := cmd.Name()
	var readReplica, acceptLoss bool
	var nodes []uint
	switch verb {
	case "add":
		cmd.Flags().BoolVar(&readReplica, "read-replica", false, "the node does not vote until it is promoted")
	case "add-group":
		cmd.Args = cobra.MaximumNArgs(args)
		cmd.Flags().UintSliceVar(&nodes, "nodes", nil, "the nodes of the group, such as 3,4,5; by default cluster.replicas of them, or all")
	case "remove", "replace":
		cmd.Flags().BoolVar(&acceptLoss, acceptLossFlag, false, "skip the check of the other copies, and give up the data that only this node has")
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if change == nil {
			reply, err := sendCluster(cmd, http.MethodGet, "", nil)
			if err != nil {
				return err
			}
			return reply.print(cmd)
		}
		q, err := change(strings.Join(args, ""))
		if err != nil {
			return err
		}
		q.ReadReplica, q.AcceptDataLoss, q.Nodes = readReplica, acceptLoss, nodeNumbers(nodes)
		removes := verb == "remove" || verb == "replace"
		if removes && !acceptLoss {
			defer announce(cmd, slowRemoval)()
		}
		reply, err := changeCluster(cmd, "/"+verb, q)
		if err == nil {
			err = reply.print(cmd)
		}
		if err == nil && removes {
			fmt.Fprintf(cmd.ErrOrStderr(), keepDirectory, q.Node)
		}
		return err
	}
	addServerFlags(cmd)
	cmd.Flags().Bool("json", false, "print the server's reply as JSON")
	return cmd
}

// slowRemoval covers both phases of a removal, because the client cannot tell which one is running.
const slowRemoval = `waiting for the other nodes to check their data, which takes about as long as reading a data
directory, and then to change the members; Ctrl-C cancels the check, but not a change that has begun`

// announceCheck announces a check that can be canceled.
func announceCheck(cmd *cobra.Command, what string) (stop func() bool) {
	return announce(cmd, what+", which takes about as long as reading a data directory; Ctrl-C cancels the check")
}

// announce explains the wait if stop is not called within a few seconds.
func announce(cmd *cobra.Command, text string) (stop func() bool) {
	return time.AfterFunc(5*time.Second, func() { fmt.Fprintln(cmd.ErrOrStderr(), text) }).Stop
}

func noArgument(string) (wire.ClusterChange, error) { return wire.ClusterChange{}, nil }

func namedNode(arg string) (wire.ClusterChange, error) {
	node, err := strconv.ParseUint(arg, 10, 64)
	if err != nil {
		return wire.ClusterChange{}, fmt.Errorf("%q is not the number of a node", arg)
	}
	return wire.ClusterChange{Node: node}, nil
}

func namedGroup(arg string) (wire.ClusterChange, error) {
	group, err := strconv.ParseUint(arg, 10, 64)
	if arg != "" && (err != nil || group == 0) {
		return wire.ClusterChange{}, fmt.Errorf("%q is not the number of a Raft group", arg)
	}
	return wire.ClusterChange{Group: group}, nil
}

func addedNode(arg string) (wire.ClusterChange, error) {
	number, address, ok := strings.Cut(arg, "=")
	q, err := namedNode(number)
	if err != nil || !ok {
		return q, fmt.Errorf("%q is not a node with its address: want NODE=HOST:PORT such as 4=10.0.0.4:2901", arg)
	}
	q.Address = address
	return q, nil
}

// clusterReply is the answer to a request about the cluster: its status, or an error.
type clusterReply struct {
	code int
	body []byte
}

func changeCluster(cmd *cobra.Command, path string, q wire.ClusterChange) (clusterReply, error) {
	body, err := json.Marshal(q)
	if err != nil {
		return clusterReply{}, fmt.Errorf("encode request: %w", err)
	}
	return sendCluster(cmd, http.MethodPost, path, body)
}

func sendCluster(cmd *cobra.Command, method, path string, body []byte) (none clusterReply, _ error) {
	server, err := connect(cmd)
	if err != nil {
		return none, err
	}
	var changing atomic.Bool // the request for a change has been sent
	ctx := httptrace.WithClientTrace(cmd.Context(), &httptrace.ClientTrace{WroteHeaders: func() { changing.Store(body != nil) }})
	unanswered := func(err error) error {
		if changing.Load() {
			fmt.Fprintln(cmd.ErrOrStderr(), `the change may have been made: see "kalam cluster status", and repeat the command to complete it`)
		}
		return err
	}
	req, err := http.NewRequestWithContext(ctx, method, server.URL+"/v1/cluster"+path, bytes.NewReader(body))
	if err != nil {
		return none, fmt.Errorf("make request: %w", err)
	}
	req.Header.Set("Content-Type", "application/json")
	reply, err := server.HTTP.Do(req)
	if err != nil {
		return none, unanswered(fmt.Errorf("send request: %w", err))
	}
	defer reply.Body.Close()
	raw, err := io.ReadAll(reply.Body)
	if err != nil {
		return none, unanswered(fmt.Errorf("read reply: %w", err))
	}
	return clusterReply{reply.StatusCode, raw}, nil
}

func (r clusterReply) print(cmd *cobra.Command) error {
	if boolFlag(cmd, "json") {
		fmt.Fprintf(cmd.OutOrStdout(), "%s\n", bytes.TrimSpace(r.body))
		if r.code != http.StatusOK {
			return errSilent
		}
		return nil
	}
	return printCluster(cmd.OutOrStdout(), r.code, r.body)
}

func printCluster(w io.Writer, status int, raw []byte) error {
	if status != http.StatusOK {
		var refused wire.ErrorReply
		if err := json.Unmarshal(raw, &refused); err != nil || refused.Error.Message == "" {
			return fmt.Errorf("the server answers %d: %s", status, bytes.TrimSpace(raw))
		}
		if refused.Error.Hint == "" {
			return errors.New(refused.Error.Message)
		}
		return fmt.Errorf("%s: %s", refused.Error.Message, refused.Error.Hint)
	}
	var s wire.ClusterStatus
	if err := json.Unmarshal(raw, &s); err != nil {
		return fmt.Errorf("decode reply: %w", err)
	}
	fmt.Fprintf(w, "cluster %s, term %d, seen from node %d\n", s.Cluster, s.Term, s.Node)
	if s.FeatureVersion > 0 {
		fmt.Fprintf(w, "feature version %d\n", s.FeatureVersion)
	}
	if len(s.Groups) > 1 {
		leaders := make([]string, len(s.Groups))
		for i, g := range s.Groups {
			leaders[i] = fmt.Sprintf("%d: node %d", g.Group, g.Leader)
			if g.Leader == 0 {
				leaders[i] = fmt.Sprintf("%d: none", g.Group)
			}
		}
		fmt.Fprintf(w, "leaders of the %d Raft groups: %s\n", len(s.Groups), strings.Join(leaders, ", "))
	}
	printPlacement(w, s.Groups)
	if s.ExpiryPause != nil {
		fmt.Fprintln(w, describePause(*s.ExpiryPause))
	}
	if s.Problem != "" {
		fmt.Fprintf(w, "PROBLEM %s\n", s.Problem)
	}
	t := table.NewWriter()
	t.SetOutputMirror(w)
	t.SetStyle(table.StyleLight)
	t.Style().Format.Header = text.FormatLower
	t.AppendHeader(table.Row{"node", "replica", "role", "leads", "up", "position", "raft", "http", "kafka", "version", "supports", "problem"})
	for _, n := range s.Nodes {
		trouble := n.Problem
		if n.DiskFull {
			trouble = "disk full"
		}
		if n.Drained {
			n.Role += ", drained"
		}
		supports := ""
		if n.MaxFeatureVersion > 0 {
			supports = strconv.FormatUint(uint64(n.MaxFeatureVersion), 10)
		}
		t.AppendRow(table.Row{n.Node, n.Replica, n.Role, n.Leads, n.Up, n.Position, n.Raft, n.HTTP, n.Kafka, n.Version, supports, trouble})
	}
	t.Render()
	return nil
}

func describePause(p wire.ExpiryPause) string {
	cause := map[string]string{"restore": " after a restore", "late_start": " after a long stop"}[p.Reason]
	if p.Until == 0 {
		return fmt.Sprintf(`expiry is paused%s until "kalam cluster resume-expiry"`, cause)
	}
	return fmt.Sprintf(`expiry is paused%s until %s: "kalam cluster resume-expiry" ends the pause, and "pause-expiry" extends it`,
		cause, time.UnixMicro(p.Until).UTC().Format(time.RFC3339))
}

const acceptLossFlag = "accept-data-loss"

func clusterInitCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "init",
		Short: "Found a new cluster, if cluster.auto_init is off",
		Long: `Run this once, on one node, with that node's settings. The node may be running already or be
started later. It founds the cluster as soon as all nodes in cluster.peers answer that they are
empty, and discards the request if it finds an existing cluster.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, err := loadOfflineConfig(cmd)
			if err != nil {
				return err
			}
			if err := cluster.Init(c.Server.Data); err != nil {
				return err
			}
			fmt.Fprintf(cmd.OutOrStdout(), "node %d in %s founds the cluster as soon as it and its peers run\n", c.Cluster.NodeID, c.Server.Data)
			return nil
		},
	}
	addConfigFlags(cmd)
	return cmd
}

func clusterRecoverCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "recover",
		Short: "Make a stopped node the only member of a new cluster, after a majority is lost for good",
		Long: `Run this on one surviving node, with that node's settings, while all nodes are stopped. The node
keeps everything that it has received. Writes that reached only the other nodes are lost, and those
nodes can return only with empty data directories. Without --accept-data-loss the command only checks
and reports.

A node may lack Raft groups that were placed on other nodes. Copy the data directories of those nodes
to this machine, and name each with --with.`,
		Args: cobra.NoArgs,
		RunE: runRecover,
	}
	addQuietConfigFlags(cmd)
	cmd.Flags().Bool(acceptLossFlag, false, "give up the writes and data files that only the other nodes have")
	cmd.Flags().StringArray("with", nil, "take placed Raft groups and data files from this data directory of another node; can be repeated")
	cmd.Flags().UintSlice("give-up-groups", nil, "continue without the rows of these Raft groups, of which no directory has a replica")
	return cmd
}

func recoverOptions(cmd *cobra.Command) (server.RecoverOptions, error) {
	o := server.RecoverOptions{AcceptLoss: boolFlag(cmd, acceptLossFlag), Warn: func(warnings []string) { printWarnings(cmd, warnings) }}
	groups, err := cmd.Flags().GetUintSlice("give-up-groups")
	if err != nil {
		return o, err
	}
	for _, g := range groups {
		if g < 2 || g > log.MaxGroups {
			return o, fmt.Errorf("--give-up-groups takes numbers from 2 to %d, not %d", log.MaxGroups, g)
		}
		o.GiveUp = o.GiveUp.With(log.GroupID(g))
	}
	o.With, err = cmd.Flags().GetStringArray("with")
	return o, err
}

func runRecover(cmd *cobra.Command, _ []string) error {
	ctx, stop := interruptible(cmd)
	defer stop()
	c, err := loadOfflineConfig(cmd)
	if err != nil {
		return err
	}
	o, err := recoverOptions(cmd)
	if err != nil {
		return err
	}
	defer announceCheck(cmd, "this node is checking its data")()
	done, err := server.Recover(ctx, c, c.Log.Logger(cmd.ErrOrStderr()), o)
	if err != nil {
		return err
	}
	fmt.Fprintf(cmd.OutOrStdout(), "recovered position %s of cluster %s as node %d of the new cluster %s, which starts at position %s\n",
		done.Backup.Position, done.Backup.Cluster, done.Node, done.Cluster, done.At)
	if done.MissingFiles != "" {
		fmt.Fprintf(cmd.OutOrStdout(), "this node has no intact copy of %s: before you empty the other nodes, copy the files from the folder data of one of them or of a backup\n", done.MissingFiles)
	}
	return nil
}
