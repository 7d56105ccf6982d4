package cli

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/spf13/cobra"
)

// healthTimeout bounds a health check.
const healthTimeout = 5 * time.Second

func healthCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "health",
		Short: "Check that a server is alive; the exit code is 1 if not",
		Long:  "Sends GET /health, or GET /ready with --ready. It is the health check of containers that have no shell.",
		Args:  cobra.NoArgs,
		RunE:  checkHealth,
	}
	addURLFlag(cmd)
	cmd.Flags().Bool("ready", false, "check that it has started and that reads are up to date")
	return cmd
}

func checkHealth(cmd *cobra.Command, _ []string) error {
	path := "/health"
	if boolFlag(cmd, "ready") {
		path = "/ready"
	}
	ctx, cancel := context.WithTimeout(cmd.Context(), healthTimeout)
	defer cancel()
	address, _ := serverURL(cmd)
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, address+path, http.NoBody)
	if err != nil {
		return fmt.Errorf("make request: %w", err)
	}
	client, err := httpClient(cmd)
	if err != nil {
		return err
	}
	reply, err := client.Do(req)
	if err != nil {
		return fmt.Errorf("check health: %w", err)
	}
	defer reply.Body.Close()
	body, err := io.ReadAll(io.LimitReader(reply.Body, 4<<10))
	if err != nil {
		return fmt.Errorf("read health: %w", err)
	}
	fmt.Fprintln(cmd.OutOrStdout(), strings.TrimSpace(string(body)))
	if reply.StatusCode != http.StatusOK {
		return errSilent
	}
	return nil
}
