package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/spf13/cobra"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/cmd/internal/shell"
	"kalamlog.dev/kalam/server"
)

func verifyCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "verify",
		Short: "Check a stopped server against its log, or compare the replicas of a running cluster",
		Long: `Opens the data directory of a server that does not run, computes every row again from the
changes in its log and its Parquet files, and compares the result with the rows that the server
would return. It also looks for damage in everything else that the state store holds. The exit
code is 1 if anything is damaged or differs.

A node of a cluster is verified as of its last checkpoint. Later changes are only in its Raft
log, and other nodes have to confirm them. The same holds for a directory of a release without
feature versions, which that release can still use afterwards.

With --url, the node at that address compares all replicas of its running cluster at one position:
definitions, rights, rows, indexes and offsets. Each node then compares the checksums of its data
files, segments, state and Raft log. Writes go on meanwhile. The exit code is 1 if anything differs
or is damaged, or a member could not be compared.`,
		Args: cobra.NoArgs,
		RunE: runVerify,
	}
	addQuietConfigFlags(cmd)
	addServerFlags(cmd)
	cmd.Flag("url").Usage, cmd.Flag("url").DefValue = "compare the replicas of the cluster of this node: http://host:port", ""
	cmd.MarkFlagsMutuallyExclusive("url", "data")
	return cmd
}

func runVerify(cmd *cobra.Command, _ []string) error {
	if cmd.Flags().Changed("url") {
		return compareReplicas(cmd)
	}
	c, err := loadOfflineConfig(cmd)
	if err != nil {
		return err
	}
	out := cmd.OutOrStdout()
	found, err := server.Verify(cmd.Context(), c, c.Log.Logger(cmd.ErrOrStderr()), out)
	if err != nil {
		return err
	}
	for _, d := range found.Differences {
		key := ""
		if d.Key != nil {
			key = fmt.Sprintf(", key %x", d.Key)
		}
		fmt.Fprintf(out, "DIFFERS %s, partition %d%s: %s\n", d.Table, d.Partition, key, d.Why)
	}
	if found.Lacking != 0 {
		fmt.Fprintf(out, "this directory does not have %s: verify those of other nodes too\n", found.Lacking)
	}
	fmt.Fprintf(out, "verified %d rows at position %s: %d differences\n", found.Rows, found.Position, len(found.Differences))
	if len(found.Differences) > 0 {
		return errSilent
	}
	return nil
}

func compareReplicas(cmd *cobra.Command) error {
	node, err := connect(cmd)
	if err != nil {
		return err
	}
	request, err := http.NewRequestWithContext(cmd.Context(), http.MethodPost, node.URL+"/v1/cluster/verify", http.NoBody)
	if err != nil {
		return fmt.Errorf("make request: %w", err)
	}
	defer announceCheck(cmd, "the nodes are checking their data")()
	reply, err := node.HTTP.Do(request)
	if err != nil {
		return fmt.Errorf("send request: %w", err)
	}
	defer reply.Body.Close()
	var answer struct {
		wire.Comparison
		wire.ErrorReply
	}
	if err := json.NewDecoder(reply.Body).Decode(&answer); err != nil {
		return fmt.Errorf("the server answers %s: %w", reply.Status, err)
	}
	if reply.StatusCode == http.StatusBadRequest && isUnversioned(cmd.Context(), node) {
		return errors.New("the server runs an earlier release that cannot compare replicas: upgrade all nodes first")
	}
	if reply.StatusCode != http.StatusOK {
		return errors.New(strings.TrimSuffix(answer.Error.Message+": "+answer.Error.Hint, ": "))
	}
	return printComparison(cmd.OutOrStdout(), answer.Comparison)
}

// isUnversioned reports whether node is known to run a release without feature versions.
func isUnversioned(ctx context.Context, node *shell.Server) bool {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, node.URL+"/v1/cluster", http.NoBody)
	if err != nil {
		return false
	}
	reply, err := node.HTTP.Do(request)
	if err != nil {
		return false
	}
	defer reply.Body.Close()
	var status wire.ClusterStatus
	return reply.StatusCode == http.StatusOK && json.NewDecoder(reply.Body).Decode(&status) == nil && status.FeatureVersion == 0
}

func printComparison(out io.Writer, c wire.Comparison) error {
	for _, d := range c.Differences {
		fmt.Fprintf(out, "DIFFERS %s: %s\n", strings.TrimPrefix(d.Table+", "+d.Entry, ", "), d.Detail)
	}
	for _, p := range c.Problems {
		fmt.Fprintf(out, "PROBLEM %s\n", p)
	}
	fmt.Fprintf(out, "compared %d entries of nodes %v at position %s: %d differences\n", c.Entries, c.Nodes, c.Position, c.DifferenceCount)
	if len(c.Problems) > 0 {
		fmt.Fprintln(out, "the cluster is not verified: see the lines with PROBLEM")
	}
	if c.DifferenceCount > 0 || len(c.Problems) > 0 {
		return errSilent
	}
	return nil
}
