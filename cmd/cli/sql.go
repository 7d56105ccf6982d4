package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/cmd/internal/events"
	"kalamlog.dev/kalam/cmd/internal/livetable"
	"kalamlog.dev/kalam/cmd/internal/shell"
	"kalamlog.dev/kalam/link"
)

// sqlOptions are the flags of kalam sql.
type sqlOptions struct {
	scripts   []script
	format    string
	params    []string
	namespace string
	atLeast   string
	key       string
	atomic    bool
	timeout   time.Duration
	memory    string
	threads   int
}

// script is what a -c or an -f names.
type script struct {
	text string
	file bool
}

func sqlCommand() *cobra.Command {
	o := &sqlOptions{}
	cmd := &cobra.Command{
		Use:   "sql",
		Short: "Run statements on a server",
		Long: "Without -c and -f, at a terminal, this is a shell: \\? lists its commands. Otherwise it runs the\n" +
			"statements of each -c and -f, or those on standard input, and prints their results. It ends at the\n" +
			"first that fails, with the exit code 1.",
		Example: `  kalam sql
  kalam sql -c "SELECT 1; SELECT 2" -c '\d'
  kalam sql -c 'SELECT * FROM app.messages WHERE id = $1' --param 7 --format json
  kalam sql -f schema.sql -f rows.sql`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return o.run(cmd) },
	}
	addServerFlags(cmd)
	f := cmd.Flags()
	f.VarP(&scriptFlag{into: &o.scripts}, "command", "c", "statements separated by semicolons, or a backslash command; may be given several times")
	f.VarP(&scriptFlag{into: &o.scripts, file: true}, "file", "f", "file with statements, - for standard input; may be given several times")
	f.StringVar(&o.format, "format", "table", "table, vertical, json (the server's reply), ndjson or csv (the last two for one statement)")
	f.StringArrayVar(&o.params, "param", nil, "value of $1, the next one of $2, and so on; JSON, or text if it is not JSON")
	f.StringVar(&o.namespace, "namespace", "", `schema of table names without one (default "default")`)
	f.StringVar(&o.atLeast, "at-least", "", "position that reads must include: they see every write up to it")
	f.DurationVar(&o.timeout, "timeout", 0, "how long the statements may take together, within the server's limit")
	f.StringVar(&o.memory, "memory-limit", "", "how much of the server's memory each query may use, such as 256MiB")
	f.IntVar(&o.threads, "threads", 0, "how many threads each query may use")
	f.BoolVar(&o.atomic, "atomic", true, "all or nothing; with --atomic=false a large UPDATE or DELETE is written in several steps")
	f.StringVar(&o.key, "idempotency-key", "", "a run that is repeated with the same key takes effect once")
	return cmd
}

// scriptFlag is a flag that adds to the scripts of a command, which run in the order of the command
// line.
type scriptFlag struct {
	into *[]script
	file bool
}

// Set implements pflag.Value.
func (f *scriptFlag) Set(text string) error {
	*f.into = append(*f.into, script{text, f.file})
	return nil
}

// String implements pflag.Value.
func (*scriptFlag) String() string { return "" }

// Type implements pflag.Value.
func (f *scriptFlag) Type() string {
	if f.file {
		return "file"
	}
	return "sql"
}

func (o *sqlOptions) run(cmd *cobra.Command) error {
	if !slices.Contains(shell.Formats, o.format) {
		return fmt.Errorf("unknown format %q: want %s", o.format, strings.Join(shell.Formats, ", "))
	}
	options := shell.Options{
		Connect: func(address string) (*shell.Server, error) { return shellServer(cmd, address) },
		Request: wire.SQLRequest{
			Params: jsonParams(o.params), AtLeast: o.atLeast, Namespace: o.namespace, Atomic: &o.atomic,
			TimeoutMS: o.timeout.Milliseconds(), MemoryLimit: o.memory, Threads: o.threads,
		},
		Key: o.key, Format: o.format, Live: showLive,
		Out: cmd.OutOrStdout(), Err: cmd.ErrOrStderr(),
	}
	err := o.runWith(cmd, options)
	if errors.Is(err, shell.ErrFailed) {
		return errSilent
	}
	return err
}

// runWith decides between a person and a script.
func (o *sqlOptions) runWith(cmd *cobra.Command, options shell.Options) error {
	if len(o.scripts) == 0 && isTerminal(cmd.InOrStdin()) && isTerminal(cmd.OutOrStdout()) {
		return shell.Run(cmd.Context(), options)
	}
	texts, err := o.texts(cmd.InOrStdin())
	if err != nil {
		return err
	}
	return shell.Script(cmd.Context(), options, texts)
}

func isTerminal(stream any) bool {
	f, ok := stream.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

// texts returns what the scripts have, or standard input if there are none.
func (o *sqlOptions) texts(in io.Reader) ([]string, error) {
	scripts := o.scripts
	if len(scripts) == 0 {
		scripts = []script{{"-", true}}
	}
	var texts []string
	for _, s := range scripts {
		raw, err := []byte(s.text), error(nil)
		switch {
		case !s.file:
		case s.text == "-":
			raw, err = io.ReadAll(in)
		default:
			raw, err = os.ReadFile(s.text)
		}
		if err != nil {
			return nil, fmt.Errorf("read statements: %w", err)
		}
		texts = append(texts, string(raw))
	}
	return texts, nil
}

// shellServer returns the server at an address, or the one of the flags.
func shellServer(cmd *cobra.Command, address string) (*shell.Server, error) {
	if address != "" {
		if err := cmd.Flags().Set("url", address); err != nil {
			return nil, fmt.Errorf("take the address: %w", err)
		}
		if _, user := withoutUser(address); user != nil {
			if err := cmd.Flags().Set("user", user.Username()); err != nil {
				return nil, fmt.Errorf("take the user: %w", err)
			}
		}
	}
	return connect(cmd)
}

// showLive shows a live query of the shell.
func showLive(ctx context.Context, q shell.LiveQuery) error {
	var params []any
	for _, p := range q.Request.Params {
		params = append(params, p)
	}
	query := &events.Query{
		URL: q.Server.URL, HTTP: q.Server.HTTP, Token: q.Server.Token, SQL: q.Request.SQL,
		Options: []link.Option{link.Params(params...), link.Namespace(q.Request.Namespace), link.AtLeast(q.Request.AtLeast)},
	}
	err := livetable.Show(ctx, query.Follow, q.Out, q.Size)
	if refused, ok := errors.AsType[*link.Error](err); ok {
		return &shell.RefusedError{Reply: wire.Error{
			Code: refused.Code, Message: refused.Message, Hint: refused.Hint, SQLState: refused.SQLState,
		}}
	}
	return err
}

// jsonParams returns each parameter as it is if that is JSON, as a JSON string otherwise.
func jsonParams(params []string) []json.RawMessage {
	var out []json.RawMessage
	for _, p := range params {
		raw := json.RawMessage(p)
		if !json.Valid(raw) {
			raw, _ = json.Marshal(p)
		}
		out = append(out, raw)
	}
	return out
}
