package security

import (
	"cmp"
	"context"
	"reflect"
	"strconv"
	"time"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/format/size"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/query/define/option"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/session/profile"
)

// requireRates returns an error if r has a rate, and a node could not enforce it.
func (s *Definer) requireRates(ctx context.Context, r rights.ByteRates) error {
	if r == (rights.ByteRates{}) {
		return nil
	}
	return s.Writer.Require(ctx, feature.Conversions, "a byte rate")
}

// onlyRates reports whether the options set byte rates and nothing else.
func onlyRates(o parse.RoleOptions) bool {
	for _, l := range o.Limits {
		if l.Name != rights.ProducerByteRate && l.Name != rights.ConsumerByteRate {
			return false
		}
	}
	return o.Limits != nil && reflect.DeepEqual(o, parse.RoleOptions{Limits: o.Limits, Conflicting: o.Conflicting})
}

// setDefaultRates changes the result of profile.DefaultRates.
func (s *Definer) setDefaultRates(ctx context.Context, c *catalog.Catalog, options []parse.Option) ([]mutation.Mutation, error) {
	p := profile.Of(c, rights.Everybody)
	limits := rights.Limits{ByteRates: p.Rates}
	for _, o := range options {
		if err := setLimit(&limits, o, ""); err != nil {
			return nil, err
		}
	}
	if err := s.requireRates(ctx, limits.ByteRates); err != nil || limits.ByteRates == p.Rates {
		return nil, err
	}
	p.Rates = limits.ByteRates
	o := cmp.Or(c.Objects().Find(catalog.SettingsObject, "", rights.Everybody), &catalog.Object{Kind: catalog.SettingsObject, Name: rights.Everybody})
	return ddl.Edit(c).PutObject(*o, p, s.Now).Result()
}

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
	case rights.ProducerByteRate:
		return setSize(&l.Producer, o, remove, 1)
	case rights.ConsumerByteRate:
		return setSize(&l.Consumer, o, remove, 1)
	case "statement":
		if l.Statement = 0; remove {
			return nil
		}
		d, err := option.Duration(o)
		if err == nil && time.Duration(d) < time.Millisecond {
			err = option.Invalid(o, "a duration of at least 1ms")
		}
		l.Statement = time.Duration(d)
		return err
	}
	return problem.New(problem.InvalidDefinition, "there is no option %q", o.Name).
		WithHint("the options are %srequests (a second), connections, live_queries, body, query_memory, statement (a duration), "+
			"producer_byte_rate and consumer_byte_rate", others)
}

func setCount(into *int, o parse.Option, remove bool) (err error) {
	if *into = 0; remove {
		return nil
	}
	if *into, err = strconv.Atoi(o.Value); err != nil || *into < 1 {
		return option.Invalid(o, "a number of at least 1").WithHint("-1 removes the limit; to keep a user from connecting, use ALTER USER ... NOLOGIN")
	}
	return nil
}

func setSize(into *size.Bytes, o parse.Option, remove bool, least size.Bytes) (err error) {
	if *into = 0; remove {
		return nil
	}
	if *into, err = size.Parse(o.Value); err != nil || *into < least {
		return option.Invalid(o, "a size of at least "+least.String())
	}
	return nil
}
