package cli

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"kalamlog.dev/kalam/cmd/internal/events"
	"kalamlog.dev/kalam/cmd/internal/livetable"
	"kalamlog.dev/kalam/link"
)

// subscribeOptions are the flags of kalam subscribe. Most are those of GET /v1/subscribe.
type subscribeOptions struct {
	format    string
	params    []string
	namespace string
	dialect   string
	from      string
	atLeast   string
	snapshot  bool
	lastRows  int
	coalesce  string
	name      string
	replace   bool
	count     int
	timeout   time.Duration
}

func subscribeCommand() *cobra.Command {
	o := &subscribeOptions{}
	cmd := &cobra.Command{
		Use:   "subscribe SELECT",
		Short: "Follow a live query: the rows that match now, then every change",
		Long: `Follows a live query until Ctrl-C. On a terminal it is a table that changes in place: rows that enter
are green for a moment, those that change yellow. Elsewhere each event is a line of JSON.

When the connection is lost the command connects again and goes on, without a gap.`,
		Example: `  kalam subscribe "SELECT * FROM messages WHERE room = 'lobby'"
  kalam subscribe 'SELECT name, score FROM games JOIN players USING (player) ORDER BY score DESC LIMIT 10'
  kalam subscribe 'SELECT * FROM orders' --from latest | jq -c 'select(.event == "insert").data.row'
  kalam subscribe --name lobby    # goes on with a query that the server remembers`,
		Args: cobra.MaximumNArgs(1),
		RunE: o.run,
	}
	addServerFlags(cmd)
	f := cmd.Flags()
	f.StringVar(&o.format, "format", "", "table, json (an event a line) or csv; default: table on a terminal, else json")
	f.StringArrayVar(&o.params, "param", nil, "value of $1, the next one of $2, and so on; JSON, or text if it is not JSON")
	f.StringVar(&o.namespace, "namespace", "", `schema of a table name without one (default "default")`)
	f.StringVar(&o.dialect, "dialect", "", `SQL dialect of the query: kalam or postgres (default "kalam")`)
	f.StringVar(&o.from, "from", "", "begin with the changes after this position or time, without the rows of now; also earliest or latest")
	f.StringVar(&o.atLeast, "at-least", "", "position that the first rows must include")
	f.BoolVar(&o.snapshot, "snapshot", true, "begin with the rows that match now; --snapshot=false shows changes alone")
	f.IntVar(&o.lastRows, "last-rows", 0, "begin with only so many rows, those that were changed last")
	f.StringVar(&o.coalesce, "coalesce", "", `"key": only the newest of the changes of a row that wait`)
	f.StringVar(&o.name, "name", "", "the server remembers the query and which events were printed; the next run with the name goes on there")
	f.BoolVar(&o.replace, "replace", false, "forget another query of the same --name")
	f.IntVar(&o.count, "count", 0, "end after so many rows and changes")
	f.DurationVar(&o.timeout, "timeout", 0, "end after this time; the exit code is 1 if --count is not reached")
	return cmd
}

var errTime = errors.New("the time is over")

func (o *subscribeOptions) run(cmd *cobra.Command, args []string) error {
	sql := strings.Join(args, "")
	if sql == "" && o.name == "" {
		return errors.New("which query? kalam subscribe 'SELECT * FROM messages', or --name of one that the server remembers")
	}
	options, err := o.options()
	if err != nil {
		return err
	}
	show, err := o.output(cmd)
	if err != nil {
		return err
	}
	server, err := connect(cmd)
	if err != nil {
		return err
	}
	ctx, cancel := interruptible(cmd)
	defer cancel()
	if o.timeout > 0 {
		ctx, cancel = context.WithTimeoutCause(ctx, o.timeout, errTime)
		defer cancel()
	}
	q := &events.Query{URL: server.URL, HTTP: server.HTTP, Token: server.Token, SQL: sql, Options: options, Named: o.name != "", Count: o.count}
	err = show(ctx, q.Follow)
	if refused, ok := errors.AsType[*link.Error](err); ok {
		return refusal(cmd, refused)
	}
	if err == nil && q.Came < o.count && errors.Is(context.Cause(ctx), errTime) {
		return fmt.Errorf("%d of %d rows and changes have come within %s", q.Came, o.count, o.timeout)
	}
	return err
}

// options returns those of the live query.
func (o *subscribeOptions) options() ([]link.Option, error) {
	var params []any
	for _, p := range jsonParams(o.params) {
		params = append(params, p)
	}
	all := []link.Option{
		link.Params(params...), link.Namespace(o.namespace), link.Dialect(o.dialect),
		link.From(o.from), link.AtLeast(o.atLeast), link.LastRows(o.lastRows), link.Name(o.name),
	}
	if !o.snapshot {
		all = append(all, link.Snapshot(false))
	}
	if o.replace {
		all = append(all, link.Replace())
	}
	switch o.coalesce {
	case "":
	case "key":
		all = append(all, link.Coalesce())
	default:
		return nil, fmt.Errorf("--coalesce is %q: want key", o.coalesce)
	}
	return all, nil
}

// output returns what shows the events.
func (o *subscribeOptions) output(cmd *cobra.Command) (func(context.Context, livetable.Source) error, error) {
	out := cmd.OutOrStdout()
	window, isFile := out.(*os.File)
	terminal := isFile && term.IsTerminal(int(window.Fd())) && os.Getenv("TERM") != "dumb"
	lines := func(format events.Printer) (func(context.Context, livetable.Source) error, error) {
		return func(ctx context.Context, source livetable.Source) error {
			return events.Print(ctx, source, format, cmd.ErrOrStderr())
		}, nil
	}
	switch {
	case o.format == "table" && !terminal:
		return nil, errors.New("a table that changes needs a terminal: use --format json or csv")
	case o.format == "table" || o.format == "" && terminal:
		return func(ctx context.Context, source livetable.Source) error {
			return livetable.Show(ctx, source, out, func() (int, int) {
				columns, rows, _ := term.GetSize(int(window.Fd())) // 0 if it does not know
				return columns, rows
			})
		}, nil
	case o.format == "json" || o.format == "":
		return lines(events.JSON(out))
	case o.format == "csv":
		return lines(events.CSV(out))
	}
	return nil, fmt.Errorf("unknown format %q: want table, json or csv", o.format)
}

// refusal prints why the server has ended a live query, as kalam sql does.
func refusal(cmd *cobra.Command, e *link.Error) error {
	fmt.Fprintf(cmd.ErrOrStderr(), "error: %s [%s, SQLSTATE %s]\n", e.Message, e.Code, e.SQLState)
	if e.Hint != "" {
		fmt.Fprintf(cmd.ErrOrStderr(), "hint:  %s\n", e.Hint)
	}
	return errSilent
}
