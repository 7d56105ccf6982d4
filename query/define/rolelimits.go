package define

import (
	"strconv"
	"time"

	"kalamlog.dev/kalam/internal/format/size"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/query/parse"
)

// setLimit applies one limit of a role or token. An empty value and -1, as in PostgreSQL, remove it.
// An error about a name that is no limit gives the other options of whatever has the limits.
func setLimit(l *rights.Limits, o parse.Option, others string) error {
	remove := o.Value == "" || o.Value == "-1"
	switch o.Name {
	case "requests":
		return setCount(&l.Requests, o, remove)
	case "connections":
		return setCount(&l.Connections, o, remove)
	case "live_queries":
		return setCount(&l.LiveQueries, o, remove)
	case "body":
		return setSize(&l.Body, o, remove, 1<<10)
	case "query_memory":
		return setSize(&l.QueryMemory, o, remove, 16<<20) // a query needs so much to run at all
	case "statement":
		if l.Statement = 0; remove {
			return nil
		}
		d, err := Duration(o)
		if err == nil && time.Duration(d) < time.Millisecond {
			err = invalidOption(o, "a duration of at least 1ms")
		}
		l.Statement = time.Duration(d)
		return err
	}
	return problem.New(problem.InvalidDefinition, "there is no option %q", o.Name).
		WithHint("the options are %srequests (a second), connections, live_queries, body, query_memory and statement (a duration)", others)
}

func setCount(into *int, o parse.Option, remove bool) (err error) {
	if *into = 0; remove {
		return nil
	}
	if *into, err = strconv.Atoi(o.Value); err != nil || *into < 1 {
		return invalidOption(o, "a number of at least 1").WithHint("-1 removes the limit; to keep a user from connecting, use ALTER USER ... NOLOGIN")
	}
	return nil
}

func setSize(into *size.Bytes, o parse.Option, remove bool, least size.Bytes) (err error) {
	if *into = 0; remove {
		return nil
	}
	if *into, err = size.Parse(o.Value); err != nil || *into < least {
		return invalidOption(o, "a size of at least "+least.String())
	}
	return nil
}
