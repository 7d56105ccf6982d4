package cli

import (
	"cmp"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"kalamlog.dev/kalam/internal/net/certificate"
)

const (
	day = 24 * time.Hour

	authorityDays   = 3650
	certificateDays = 365
)

func certCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "cert",
		Short: "Make certificates for the nodes of a cluster",
		Long: `Makes a certificate authority of your own, and certificates that it signs. Each is a file NAME.pem
with its key in NAME.key, which only you can read. Keep ca.key in a safe place: whoever has it can
make nodes that the others let in. A server reads its files again when they change.`,
		Example: `  kalam cert ca
  kalam cert node 10.0.0.1 db-1.internal --name node-1
  kalam cert renew node-1`,
		Args: cobra.NoArgs,
	}
	cmd.AddCommand(certAuthority(),
		certIssue("node HOST...", "Make the certificate of a node, for the names and addresses at which the others reach it", true),
		certIssue("server HOST...", "Make a certificate for the HTTP and Kafka listeners, for the names and addresses that clients use", false),
		certRenew())
	return cmd
}

// certFlags gives a command the flags that all of them have.
func certFlags(cmd *cobra.Command) {
	cmd.Flags().String("dir", "certs", "directory of the certificates")
}

func certFolder(cmd *cobra.Command) certificate.Folder {
	return certificate.Folder(cmd.Flag("dir").Value.String())
}

// validity returns what --days says.
func validity(cmd *cobra.Command) (time.Duration, error) {
	days, err := cmd.Flags().GetInt("days")
	if err != nil {
		return 0, err
	}
	if days < 1 || days > 36500 {
		return 0, fmt.Errorf("--days: a certificate is valid for 1 to 36500 days, not %d", days)
	}
	return time.Duration(days) * day, nil
}

func certAuthority() *cobra.Command {
	cmd := &cobra.Command{Use: "ca", Short: "Make the authority, ca.pem and ca.key", Args: cobra.NoArgs}
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		valid, err := validity(cmd)
		if err != nil {
			return err
		}
		if err := certFolder(cmd).Found(valid); err != nil {
			return fmt.Errorf("make the authority: %w", err)
		}
		fmt.Fprintln(cmd.OutOrStdout(), certFolder(cmd).Path("ca"))
		return nil
	}
	certFlags(cmd)
	cmd.Flags().Int("days", authorityDays, "how long the authority is valid")
	return cmd
}

func certIssue(use, short string, node bool) *cobra.Command {
	cmd := &cobra.Command{Use: use, Short: short, Args: cobra.MinimumNArgs(1)}
	cmd.RunE = func(cmd *cobra.Command, hosts []string) error {
		valid, err := validity(cmd)
		if err != nil {
			return err
		}
		name := cmp.Or(cmd.Flag("name").Value.String(), hosts[0])
		expires, err := certFolder(cmd).Issue(name, hosts, node, valid)
		return told(cmd, name, expires, err)
	}
	certFlags(cmd)
	cmd.Flags().String("name", "", "name of the files; default: the first HOST")
	cmd.Flags().Int("days", certificateDays, "how long the certificate is valid; never longer than its authority")
	return cmd
}

func certRenew() *cobra.Command {
	cmd := &cobra.Command{Use: "renew NAME...", Short: "Replace certificates by new ones for the same hosts", Args: cobra.MinimumNArgs(1)}
	cmd.RunE = func(cmd *cobra.Command, names []string) error {
		for _, name := range names {
			expires, err := certFolder(cmd).Renew(name)
			if err := told(cmd, name, expires, err); err != nil {
				return err
			}
		}
		return nil
	}
	certFlags(cmd)
	return cmd
}

// told prints where a certificate is, or returns why there is none.
func told(cmd *cobra.Command, name string, expires time.Time, err error) error {
	if err != nil {
		return fmt.Errorf("make the certificate %s: %w", name, err)
	}
	fmt.Fprintf(cmd.OutOrStdout(), "%s, valid until %s\n", certFolder(cmd).Path(name), expires.Format(time.DateOnly))
	return nil
}
