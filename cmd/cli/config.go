package cli

import (
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"kalamlog.dev/kalam/internal/config"
)

func configCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "config",
		Short: "Print a configuration file that explains every setting",
		Args:  cobra.NoArgs,
		Run: func(cmd *cobra.Command, _ []string) {
			fmt.Fprint(cmd.OutOrStdout(), config.Template())
		},
	}
}

// settingFlags are the flags that set keys of the configuration, by flag.
func settingFlags() map[string]string {
	return map[string]string{
		"data": "server.data", "http": "server.http", "kafka": "server.kafka", "insecure": "server.insecure", "log-level": "log.level",
		"node-id": "cluster.node_id", "public": "server.public", "postgres": "server.postgres", "archive": "archive.url",
	}
}

// configFile returns the path of the configuration file, or "" if there is none.
func configFile(cmd *cobra.Command) string {
	if f := cmd.Flags().Lookup("config"); f != nil && f.Changed {
		return f.Value.String()
	}
	return os.Getenv(config.EnvConfig)
}

// loadConfig reads the configuration as the flags of cmd, the environment and the file say.
func loadConfig(cmd *cobra.Command) (config.Config, error) {
	s := config.Sources{File: configFile(cmd), Env: os.Environ(), Flags: make(map[string]any), Memory: config.AvailableMemory()}
	for flag, key := range settingFlags() {
		if f := cmd.Flags().Lookup(flag); f != nil && f.Changed {
			s.Flags[key] = f.Value.String()
		}
	}
	c, err := config.Load(s)
	if err != nil {
		return c, fmt.Errorf("the configuration cannot be used:\n%w", err)
	}
	limitGoMemory(c)
	return c, nil
}

// addConfigFlags gives cmd the flags that say where the configuration and the data are.
func addConfigFlags(cmd *cobra.Command) {
	d := config.Default()
	cmd.Flags().String("config", "", "TOML file with settings (or "+config.EnvConfig+"); \"kalam config\" prints one")
	cmd.Flags().String("data", d.Server.Data, "the data directory; it is made if it does not exist")
	cmd.Flags().String("log-level", d.Log.Level, "least severe messages to log: debug, info, warn or error")
}

// addQuietConfigFlags is addConfigFlags for a command that by default logs only warnings and errors.
func addQuietConfigFlags(cmd *cobra.Command) {
	addConfigFlags(cmd)
	if err := cmd.Flags().Set("log-level", "warn"); err != nil {
		panic(err) // the flag has just been added
	}
}
