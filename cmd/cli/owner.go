package cli

import (
	"fmt"
	"os"
	"os/user"
	"path/filepath"
	"strconv"

	"github.com/spf13/cobra"

	"kalamlog.dev/kalam/internal/config"
)

// loadOfflineConfig is loadConfig for the commands that write to a data directory without serving.
func loadOfflineConfig(cmd *cobra.Command) (config.Config, error) {
	c, err := loadConfig(cmd)
	if err != nil || os.Geteuid() != 0 {
		return c, err
	}
	return c, requireOwnedByRoot(c.Server.Data)
}

// requireOwnedByRoot refuses a data directory of another user, whose server could not open the
// files that root writes. The node's identity file shows who runs the server; without it, the
// directory does.
func requireOwnedByRoot(dir string) error {
	info, err := os.Stat(filepath.Join(dir, "node"))
	if err != nil {
		info, err = os.Stat(dir)
	}
	if err != nil || ownerOf(info) == 0 {
		return nil //nolint:nilerr // the command creates the directory or reports the error
	}
	id := strconv.Itoa(ownerOf(info))
	name := "'#" + id + "'"
	if u, err := user.LookupId(id); err == nil {
		name = u.Username
	}
	return fmt.Errorf("%s belongs to user %s, whose server could not open the files that root writes: "+
		`run the command with "sudo -u %[2]s", or give the directory to root if the server runs as root`, dir, name)
}
