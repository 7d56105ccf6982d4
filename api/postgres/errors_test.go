package postgres_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
	"github.com/jackc/pgx/v5/pgconn"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/testkit/pgtest"
	"kalamlog.dev/kalam/query/call/errorclass"
	"kalamlog.dev/kalam/query/postgres/pgerror"
)

func TestErrorFields(t *testing.T) {
	t.Parallel()
	runErrors(t, start(t).url(), "testdata/errors/common.txt")
}

// With -rewrite, this test records what TestErrorFields expects.
func TestErrorFieldsOfPostgres(t *testing.T) {
	t.Parallel()
	runErrors(t, pgtest.Start(t).URL(), "testdata/errors/common.txt")
}

func TestErrorFieldsOfKalamOnly(t *testing.T) {
	t.Parallel()
	runErrors(t, start(t).url(), "testdata/errors/kalam.txt")
}

// runErrors runs a transcript that has one statement on each line, and prints the errors. The command
// "fields" prints their fields, and "state" only the SQLSTATE. The argument is the user. The rows of
// COPY follow its statement, each after " < ".
func runErrors(t *testing.T, url, path string) {
	sessions := map[string]*pgconn.PgConn{}
	datadriven.RunTest(t, path, func(_ *testing.T, d *datadriven.TestData) string {
		config, err := pgconn.ParseConfig(url)
		noError(t, err)
		if len(d.CmdArgs) > 0 {
			config.User, config.Password = d.CmdArgs[0].Key, "a long password"
		}
		c := sessions[config.User]
		if c == nil {
			c, err = pgconn.ConnectConfig(t.Context(), config)
			noError(t, err)
			t.Cleanup(func() { c.Conn().Close() })
			sessions[config.User] = c
		}
		var out strings.Builder
		for line := range strings.SplitSeq(d.Input, "\n") {
			if sql, rows, _ := strings.Cut(line, " < "); strings.HasPrefix(sql, "COPY") {
				_, err = c.CopyFrom(t.Context(), strings.NewReader(strings.ReplaceAll(rows, " < ", "\n")+"\n"), sql)
			} else {
				err = c.Exec(t.Context(), line).Close()
			}
			switch e, refused := errors.AsType[*pgconn.PgError](err); {
			case !refused:
				noError(t, err)
			case d.Cmd == "state":
				fmt.Fprintln(&out, e.Code)
			default:
				fmt.Fprintf(&out, "%s [%s|%s|%s|%s] %s\n", e.Code, e.SchemaName, e.TableName, e.ColumnName, e.ConstraintName, e.Message)
				if e.Detail != "" {
					fmt.Fprintln(&out, " ", e.Detail)
				}
			}
		}
		return out.String()
	})
}

// 57014 would tell a driver that the write had no effect.
func TestStateOfUnconfirmedWrites(t *testing.T) {
	t.Parallel()
	for reason, want := range map[problem.Reason]string{"": "57014", problem.OutcomeUnknown: "40003", problem.Incomplete: "40003"} {
		if got := errorclass.SQLState(pgerror.Translate(problem.New(problem.Timeout, "late").WithReason(reason))); got != want {
			t.Errorf("%q: got %s, want %s", reason, got, want)
		}
	}
}
