package shell

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/cmd/internal/terminal"
)

// errQuit ends the session.
var errQuit = errors.New("quit")

// command is one that begins with a backslash.
type command struct {
	names string // separated by spaces
	args  string
	about string
	run   func(s *session, ctx context.Context, arg string) error
}

// commands returns all of them, in the order of \?.
func commands() []command {
	return []command{
		{`\d`, "[NAME]", "tables and views; columns, indexes and policies of one", (*session).describe},
		{`\dt`, "[PATTERN]", "tables, such as app.* or mess*", listing(listTables)},
		{`\dv`, "[PATTERN]", "views", listing(listViews)},
		{`\dm`, "[PATTERN]", "materialized views and queues", listing(listMaterialized)},
		{`\di`, "[PATTERN]", "indexes", listing(listIndexes)},
		{`\dn \l`, "[PATTERN]", "schemas", listing(listSchemas)},
		{`\du`, "", "users and roles", listing(listRoles)},
		{`\dp`, "[PATTERN]", "who may do what with which table", listing(listGrants)},
		{`\df`, "[PATTERN]", "functions", (*session).functions},
		{`\x`, "[on|off|auto]", "each column on its own line; auto: if a table is too wide", (*session).setExpand},
		{`\format`, "[NAME]", strings.Join(Formats, ", "), (*session).setFormat},
		{`\timing`, "[on|off]", "how long statements take", (*session).setTiming},
		{`\o`, "[FILE||COMMAND]", "write results to a file, or to the input of a program; without one: here again", (*session).output},
		{`\i`, "FILE", "run the statements of a file", (*session).include},
		{`\e`, "[FILE]", "edit the last statements, or a file, and run them", (*session).edit},
		{`\s`, "[FILE]", "what was typed so far, here or into a file", (*session).typedBefore},
		{`\!`, "[COMMAND]", "run a command of this machine, or a shell", (*session).system},
		{`\c \conninfo`, "[URL|SCHEMA]", "go to another server, or schema of names without one; tell where this is", (*session).connect},
		{`\watch`, "[SECONDS]", "run the last statements again and again, until Ctrl-C", (*session).watch},
		{`\live`, "SELECT ...", "a table that follows its rows, until Ctrl-C; also SUBSCRIBE TO SELECT ...", (*session).live},
		{`\h`, "[STATEMENT]", "how a statement is written", (*session).help},
		{`\?`, "", "these commands", (*session).commands},
		{`\q`, "", "leave, as Ctrl-D does", func(*session, context.Context, string) error { return errQuit }},
	}
}

// command runs a line that begins with a backslash.
func (s *session) command(ctx context.Context, line string) error {
	typed, arg, _ := strings.Cut(strings.TrimSpace(line), " ")
	if command, ok := strings.CutPrefix(strings.TrimSpace(line), `\!`); ok { // its semicolons are the shell's
		return s.system(ctx, strings.TrimSpace(command))
	}
	typed = strings.TrimRight(typed, ";")
	arg = strings.TrimSpace(arg)
	for _, c := range commands() {
		if slices.Contains(strings.Fields(c.names), typed) || typed == c.names+"+" {
			return c.run(s, ctx, strings.TrimRight(arg, "; "))
		}
	}
	if strings.EqualFold(typed, `\copy`) {
		return errors.New(`there is no command \copy: "kalam load FILE" loads a file and "kalam export TABLE FILE" writes one`)
	}
	return fmt.Errorf(`there is no command %s: \? lists them`, terminal.Clean(typed))
}

const keysHelp = `Statements end with a semicolon, or with \gx for vertical display. The prompt has * in a transaction.
Tab completes names, Ctrl-R searches the history, Ctrl-C clears the line or cancels what runs.
`

func (s *session) commands(context.Context, string) error {
	return s.show(func(out io.Writer, _ look) error {
		for _, c := range commands() {
			names := strings.ReplaceAll(c.names, " ", ", ")
			fmt.Fprintf(out, "%-24s %s\n", names+" "+c.args, c.about)
		}
		_, err := fmt.Fprint(out, "\n"+keysHelp)
		return err
	})
}

// choose sets a value to one of some, and tells it. Without an argument it takes the one after the
// present.
func (s *session) choose(what string, value *string, arg string, choices ...string) error {
	if arg == "" {
		arg = choices[(slices.Index(choices, *value)+1)%len(choices)]
	}
	if !slices.Contains(choices, arg) {
		return fmt.Errorf("%s is %s, not %s", what, strings.Join(choices, ", "), terminal.Clean(arg))
	}
	*value = arg
	return s.say("%s is %s", what, arg)
}

// say tells a person something that is no result.
func (s *session) say(format string, args ...any) error {
	if s.person {
		_, err := fmt.Fprintf(s.Out, format+"\n", args...)
		return err
	}
	return nil
}

func (s *session) setExpand(_ context.Context, arg string) error {
	if arg == "" && s.expand == "on" {
		arg = "off"
	}
	return s.choose("vertical display", &s.expand, arg, "off", "on", "auto")
}

func (s *session) setFormat(_ context.Context, arg string) error {
	if arg == "" {
		return s.say("the format is %s, of %s", s.Format, strings.Join(Formats, ", "))
	}
	return s.choose("the format", &s.Format, arg, Formats...)
}

func (s *session) setTiming(_ context.Context, arg string) error {
	timing := "off"
	if s.timing {
		timing = "on"
	}
	err := s.choose("timing", &timing, arg, "off", "on")
	s.timing = timing == "on"
	return err
}

// atHome replaces a ~ in front of a path.
func atHome(file string) string {
	if rest, ok := strings.CutPrefix(file, "~/"); ok {
		if home, err := os.UserHomeDir(); err == nil {
			return filepath.Join(home, rest)
		}
	}
	return file
}

// deepest is how many files may run one another.
const deepest = 16

func (s *session) include(ctx context.Context, file string) error {
	if file == "" {
		return errors.New(`name a file: \i schema.sql`)
	}
	if s.depth == deepest {
		return fmt.Errorf("%s is run by %d files that run one another", terminal.Clean(file), deepest)
	}
	raw, err := os.ReadFile(atHome(file))
	if err != nil {
		return fmt.Errorf("read statements: %w", err)
	}
	s.depth++
	defer func() { s.depth-- }()
	return s.script(ctx, string(raw))
}

// edit opens an editor, and runs what is saved there.
func (s *session) edit(ctx context.Context, file string) error {
	if !s.person {
		return errors.New(`\e needs a terminal`)
	}
	file = atHome(file)
	if file == "" {
		f, err := os.CreateTemp("", "kalam-*.sql")
		if err != nil {
			return fmt.Errorf("edit statements: %w", err)
		}
		file = f.Name()
		defer os.RemoveAll(file)
		_, err = f.WriteString(s.last)
		if err := errors.Join(err, f.Close()); err != nil {
			return fmt.Errorf("edit statements: %w", err)
		}
	}
	before, _ := os.ReadFile(file) // a new file has nothing
	editor := "vi"
	for _, name := range []string{"EDITOR", "VISUAL"} {
		if named := os.Getenv(name); named != "" {
			editor = named
		}
	}
	cmd := exec.CommandContext(context.WithoutCancel(ctx), "sh", "-c", "exec "+editor+` "$1"`, "sh", file)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, s.Out, s.Err
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("%s (EDITOR) failed: %w", editor, err)
	}
	after, err := os.ReadFile(file)
	if err != nil {
		return fmt.Errorf("read the edited statements: %w", err)
	}
	if string(after) == string(before) {
		return s.say("nothing was changed")
	}
	fmt.Fprintln(s.Out, terminal.Clean(strings.TrimSpace(string(after))))
	return s.script(ctx, string(after))
}

// connect goes to another server or schema, and tells where this is.
func (s *session) connect(ctx context.Context, to string) error {
	if to != "" && s.sql.inTransaction() {
		return errors.New("a transaction is open: run COMMIT or ROLLBACK first")
	}
	server, schema := s.server, s.Request.Namespace
	if strings.Contains(to, ":") {
		var err error
		if server, err = s.Connect(to); err != nil {
			return err
		}
	} else if to != "" {
		schema = identifier(to)
	}
	found, err := server.ask(ctx, "SELECT current_user, (SELECT count(*) FROM information_schema.schemata WHERE schema_name = $1)", schema)
	if err != nil {
		return err
	}
	row := found[0].Rows[0]
	if schema != s.Request.Namespace && string(row[1]) == "0" {
		return fmt.Errorf(`there is no schema %s: \dn lists them`, terminal.Clean(schema))
	}
	if to != "" {
		s.report(s.sql.close(ctx, s.server))
	}
	if server != s.server {
		s.server, s.names = server, &catalog{}
	}
	s.Request.Namespace = schema
	return s.say("connected to %s as %s, schema %s", server.URL, cellText(row[0]), terminal.Clean(s.schema()))
}

// schema returns the one of names without one.
func (s *session) schema() string {
	if s.Request.Namespace == "" {
		return "default"
	}
	return s.Request.Namespace
}

// watch repeats the last statements. That somebody ends it is no failure.
func (s *session) watch(ctx context.Context, arg string) error {
	seconds := 2.0
	if arg != "" {
		var err error
		if seconds, err = strconv.ParseFloat(arg, 64); err != nil || seconds < 0.1 || seconds > 1e6 {
			return fmt.Errorf("%s is no number of seconds from 0.1 on", terminal.Clean(arg))
		}
	}
	if s.last == "" {
		return errors.New("no statement has run yet")
	}
	tick := time.NewTicker(time.Duration(seconds * float64(time.Second)))
	defer tick.Stop()
	s.rolling = true
	defer func() { s.rolling = false }()
	for {
		fmt.Fprintf(s.Out, "%s, every %g s\n", time.Now().Format(time.DateTime), seconds)
		if err := s.run(ctx, s.last); err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
	}
}

// live follows a query.
func (s *session) live(ctx context.Context, query string) error {
	if s.Live == nil || s.screen == nil {
		return errors.New("a live query needs a terminal: scripts use `kalam subscribe`")
	}
	if query == "" {
		return errors.New(`name a query: \live SELECT * FROM messages`)
	}
	r := wire.SubscribeRequest{SQL: query, Params: s.Request.Params, Namespace: s.Request.Namespace, AtLeast: s.Request.AtLeast}
	return s.Live(ctx, LiveQuery{Server: s.server, Request: r, Out: s.screen, Size: s.size})
}
