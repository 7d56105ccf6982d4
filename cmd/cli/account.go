package cli

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"kalamlog.dev/kalam/cmd/internal/shell"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
)

// The commands of this file run one statement each, which their help names.

func userCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "user",
		Short: "Add, change and list the users of a server",
		Long:  "A password is asked for on the terminal, or is the first line of the standard input.",
		Args:  cobra.NoArgs,
	}
	cmd.AddCommand(
		withPassword("add NAME", "Add a user: CREATE USER", "CREATE USER %s PASSWORD $1"),
		withPassword("password NAME", "Change a user's password: ALTER USER", "ALTER USER %s PASSWORD $1"),
		account("drop NAME", "Remove a user, who must own nothing: DROP USER", func(args []string) string { return "DROP USER " + sqlquote.Ident(args[0]) }),
		account("list", "List the users: system.roles", func([]string) string {
			return "SELECT name, superuser, valid_until, created FROM system.roles WHERE can_login ORDER BY name"
		}),
	)
	return cmd
}

func tokenCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "token",
		Short: "Make, list and revoke API tokens, by which programs sign in",
		Args:  cobra.NoArgs,
	}
	o := &tokenOptions{}
	create := account("create [COMMENT]", "Make a token, which is shown this one time: CREATE TOKEN", o.statement)
	create.Args = cobra.MaximumNArgs(1)
	f := create.Flags()
	f.StringVar(&o.owner, "for", "", "the user that the token stands for; default: who makes it")
	f.StringVar(&o.schemas, "schemas", "", "the only schemas that it is for, separated by commas")
	f.StringVar(&o.privileges, "privileges", "", `all that it may do, such as "SELECT, SUBSCRIBE"; default: what its user may`)
	f.StringVar(&o.limits, "limits", "", `limits of its own, besides those of its user, such as "requests = 50, body = 1MiB"`)
	f.StringVar(&o.expires, "expires", "", `how long it is valid, such as "30 days"; default: until it is revoked`)
	revoke := false
	rotate := account("rotate-key", "Sign what POST /v1/auth/token makes with a new key: ALTER TOKEN KEY ROTATE", func([]string) string {
		if revoke {
			return "ALTER TOKEN KEY ROTATE REVOKE"
		}
		return "ALTER TOKEN KEY ROTATE"
	})
	rotate.Flags().BoolVar(&revoke, "revoke", false, "end the tokens that were signed before; default: they are valid until they expire")
	cmd.AddCommand(create, rotate,
		account("revoke ID", "Revoke a token: DROP TOKEN", func(args []string) string { return "DROP TOKEN " + sqlquote.String(args[0]) }),
		account("list", "List the tokens, without their secrets: system.tokens", func([]string) string {
			return "SELECT id, owner, comment, scope, created, expires FROM system.tokens ORDER BY created"
		}),
	)
	return cmd
}

// tokenOptions are the flags of kalam token create.
type tokenOptions struct{ owner, schemas, privileges, limits, expires string }

func (o *tokenOptions) statement(args []string) string {
	s := "CREATE TOKEN"
	if len(args) > 0 {
		s += " " + sqlquote.String(args[0])
	}
	if o.owner != "" {
		s += " FOR " + sqlquote.Ident(o.owner)
	}
	var with []string
	for _, option := range []struct{ name, value string }{{"schemas", o.schemas}, {"privileges", o.privileges}, {"expires", o.expires}} {
		if option.value != "" {
			with = append(with, option.name+" = "+sqlquote.String(option.value))
		}
	}
	for limit := range strings.SplitSeq(o.limits, ",") {
		if name, value, _ := strings.Cut(limit, "="); strings.TrimSpace(name) != "" {
			with = append(with, sqlquote.Ident(strings.TrimSpace(name))+" = "+sqlquote.String(strings.Trim(value, " '")))
		}
	}
	if len(with) > 0 {
		s += " WITH (" + strings.Join(with, ", ") + ")"
	}
	return s
}

// account makes a command that runs the statement that it makes of its arguments.
func account(use, short string, statement func(args []string) string) *cobra.Command {
	cmd := &cobra.Command{Use: use, Short: short, Args: cobra.ExactArgs(strings.Count(use, " "))}
	cmd.RunE = func(cmd *cobra.Command, args []string) error { return runStatement(cmd, statement(args)) }
	addServerFlags(cmd)
	return cmd
}

// withPassword makes a command whose statement has the name of a user and the parameter $1, a
// password.
func withPassword(use, short, statement string) *cobra.Command {
	cmd := &cobra.Command{Use: use, Short: short, Args: cobra.ExactArgs(1)}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		password, err := newPassword(cmd, args[0])
		if err != nil {
			return err
		}
		return runStatement(cmd, fmt.Sprintf(statement, sqlquote.Ident(args[0])), password)
	}
	addServerFlags(cmd)
	return cmd
}

// runStatement runs a statement whose parameters are texts, and prints its result.
func runStatement(cmd *cobra.Command, sql string, params ...string) error {
	if err := checkUTF8("a name or password", append([]string{sql}, params...)...); err != nil {
		return err
	}
	o := &sqlOptions{scripts: []script{{text: sql}}, format: shell.Table, atomic: true}
	for _, p := range params {
		text, err := json.Marshal(p) // so that a password of digits is no number
		if err != nil {
			return fmt.Errorf("encode a parameter: %w", err)
		}
		o.params = append(o.params, string(text))
	}
	return o.run(cmd)
}

// newPassword asks for a new password twice if the standard input is a terminal, and else reads its
// first line.
func newPassword(cmd *cobra.Command, name string) (string, error) {
	if !isTerminal(cmd.InOrStdin()) {
		raw, err := io.ReadAll(cmd.InOrStdin())
		if err != nil {
			return "", fmt.Errorf("read the password: %w", err)
		}
		password, _, _ := strings.Cut(string(raw), "\n")
		if password = strings.TrimSuffix(password, "\r"); password == "" {
			return "", errors.New("the password is empty: write it to the standard input")
		}
		return password, nil
	}
	password, err := askPassword(cmd, name+" (new)")
	if err != nil {
		return "", err
	}
	again, err := askPassword(cmd, name+" (new, again)")
	if err == nil && again != password {
		err = errors.New("the two passwords differ")
	}
	return password, err
}
