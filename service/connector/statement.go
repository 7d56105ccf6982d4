package connector

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/audit"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/define/connectordef"
	"kalamlog.dev/kalam/query/define/option"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/routine/schedule"
	"kalamlog.dev/kalam/query/write/connectortx"
)

// maxOptionBytes admits a chain of certificates.
const maxOptionBytes = 256 << 10

// Change is a running statement. Its Connector is the new definition.
type Change struct {
	*Node
	*Connector
	Old       *Connector // nil for CREATE
	Statement parse.Connector
	Call      call.Statement

	warnings []string
	tx       *connectortx.Transaction
}

// Execute implements query.Connectors.
func (s *Service) Execute(ctx context.Context, st call.Statement, x parse.Connector) (rows result.Table, warnings []string, _ error) {
	kind := catalog.ObjectKind(x.Kind)
	if err := s.Writer.Require(ctx, feature.Connectors, parse.CommandOf(st.Text).Tag); err != nil {
		return rows, nil, err
	}
	old, err := s.find(ctx, kind, x.Name)
	switch creates := x.Action == parse.CreateConnector; {
	case err != nil, x.If && creates == (old != nil):
		return rows, nil, err
	case creates && old != nil:
		return rows, nil, problem.New(problem.DuplicateObject, "%s %q already exists", kind, x.Name)
	case !creates && old == nil:
		return rows, nil, problem.New(problem.UnknownTable, "%s %q does not exist", kind, x.Name).WithState("42704")
	}
	c := s.newChange(st, x, old)
	defer func() { c.tx.Close(ctx) }()
	if x.Action == parse.DropConnector {
		err = c.drop(ctx, s.kinds[kind])
	} else {
		err = c.define(ctx, s.kinds[kind])
	}
	if a, awaits := s.kinds[kind].(Awaiter); awaits && err == nil && x.Action != parse.DropConnector {
		rows, err = a.Await(ctx, c)
	}
	if err != nil && ctx.Err() == nil && problem.As(err) == nil { // it comes from the other system
		message, hint := Describe(err)
		err = problem.New(problem.WrongState, "%s", message).WithHint("%s", hint).WithState("08006")
	}
	return rows, c.warnings, err
}

func (s *Service) newChange(st call.Statement, x parse.Connector, old *Connector) *Change {
	o := catalog.Object{Kind: catalog.ObjectKind(x.Kind), Name: x.Name}
	o.ID = ddl.Edit(s.Materializer.Catalog()).NewObjectID(o.String(), st.Now)
	next := &Connector{secrets: map[string]string{}}
	next.Enabled = true
	if old != nil {
		o, next.Connector = *old.Object, old.Connector
		maps.Copy(next.secrets, old.secrets)
	}
	options, restarts, verifications := map[string]string{}, map[log.TableID]uint64{}, map[log.TableID]uint64{}
	maps.Copy(verifications, next.Verifications)
	maps.Copy(options, next.Options)
	maps.Copy(restarts, next.Restarts)
	next.Object, next.Options, next.Restarts, next.Verifications, next.Epoch = &o, options, restarts, verifications, next.Epoch+1
	return &Change{Node: s.Node, Connector: next, Old: old, Statement: x, Call: st}
}

// Warnf adds a warning to the result.
func (c *Change) Warnf(format string, args ...any) {
	c.warnings = append(c.warnings, fmt.Sprintf(format, args...))
}

// Changes reports whether the statement gives one of some options a new value.
func (c *Change) Changes(options ...string) bool {
	return c.Old == nil || slices.ContainsFunc(options, func(name string) bool { return c.Option(name) != c.Old.Option(name) })
}

// Transaction returns the transaction that will store the definition.
func (c *Change) Transaction(ctx context.Context) (_ *connectortx.Transaction, err error) {
	if c.tx == nil {
		c.tx, err = c.Engine.BeginFeed(ctx)
	}
	return c.tx, err
}

func (c *Change) define(ctx context.Context, kind Kind) error {
	if err := c.setOptions(kind.Options()); err != nil {
		return err
	}
	if c.Copied { // it lacks its secrets, and is checked when it is enabled
		return c.store(ctx, true)
	}
	for _, o := range kind.Options() {
		if o.Required && c.Option(o.Name) == "" {
			return c.errMissing(o)
		}
	}
	if err := kind.Define(ctx, c); err != nil {
		return err
	}
	return c.store(ctx, true)
}

func (c *Change) errMissing(o Option) error {
	err := problem.New(problem.InvalidParameter, "a %s needs the option %s", c.Kind, o.Name)
	if o.Secret && c.Old != nil && c.Old.Copied {
		return err.WithHint("a restored copy does not have the secrets of the original; set all of them, including the optional ones, with ALTER ... SET")
	}
	return err
}

func (c *Change) setOptions(known []Option) error {
	for _, o := range c.Statement.Options {
		i := slices.IndexFunc(known, func(k Option) bool { return k.Name == o.Name })
		value := o.Value.Reveal(c.Call.Params)
		switch {
		case value.IsNull() || len(value.String()) > maxOptionBytes:
			return InvalidOption(o.Name, fmt.Sprintf("a text of at most %d KiB", maxOptionBytes>>10))
		case o.Name == "enabled":
			if err := c.setEnabled(value.String()); err != nil {
				return err
			}
		case i < 0:
			return unknownOption(o.Name, known)
		case known[i].Secret:
			c.secrets[o.Name] = value.String()
		case strings.Contains(value.String(), "PRIVATE KEY-----"): // as in a PEM keystore
			return InvalidOption(o.Name, "free of private keys, because it is not secret").WithHint("keep only the blocks that begin with BEGIN CERTIFICATE")
		default:
			c.Options[o.Name] = value.String()
		}
	}
	maps.DeleteFunc(c.Options, func(_, value string) bool { return value == "" })
	if c.Old == nil {
		return c.adopt()
	}
	return nil
}

func (c *Change) setEnabled(value string) (err error) {
	if c.Enabled, err = option.Boolean(parse.Option{Value: cmp.Or(value, "true")}); err != nil {
		return InvalidOption("enabled", "true or false")
	}
	if c.Enabled {
		return c.adopt()
	}
	return nil
}

// adopt lets the connector run in this cluster, which may be a restored copy.
func (c *Change) adopt() error {
	v, err := c.Materializer.View()
	if err != nil {
		return err
	}
	defer v.Close()
	c.Copied = false
	c.Copy, err = schedule.CopyOf(v)
	return err
}

// store commits the definition. Afterwards, no run of an earlier one can write.
func (c *Change) store(ctx context.Context, audited bool) error {
	secrets, _ := json.Marshal(c.secrets) // a map of texts
	err := c.commit(ctx, audited, func(d *ddl.Editor, o catalog.Object) {
		if !c.Enabled && audited { // and is not being dropped
			o, _ = c.stopped(o)
		}
		d.PutObject(o, c.Definition, c.Call.Now).PutCredential(catalog.ConnectorSecrets, c.SecretsName(), string(secrets))
	})
	if err != nil || c.Old == nil {
		return err
	}
	_, err = c.claim(ctx, c.TurnItems())
	return err
}

// commit changes the object, unless another statement has done so. The connector itself may have changed
// its Uses.
func (c *Change) commit(ctx context.Context, audited bool, change func(*ddl.Editor, catalog.Object)) error {
	x, err := c.Transaction(ctx)
	if err != nil {
		return err
	}
	defer func() { x.Close(ctx); c.tx = nil }()
	err = x.Edit(ctx, func(d *ddl.Editor) error {
		o := c.Object
		if c.Old != nil {
			if o = d.Catalog.Objects().ByID(c.ID); o == nil || epochOf(o) != c.Epoch-1 {
				return problem.New(problem.Serialization, "%s was changed at the same time", c.Object).WithHint("repeat the statement")
			}
		}
		change(d, *o)
		if audited {
			d.Add(c.auditEntry(d.Catalog))
		}
		return nil
	})
	if err != nil {
		return err
	}
	return x.Commit(ctx)
}

func epochOf(o *catalog.Object) uint64 {
	d, err := catalog.DefinitionOf[connectordef.Definition](o)
	if err != nil {
		return 0
	}
	return d.Epoch
}

func (c *Change) auditEntry(in *catalog.Catalog) ([]mutation.Mutation, error) {
	command := parse.CommandOf(c.Call.Text)
	e := audit.By(&c.Call.Caller, command.Tag, command.Object)
	e.At, e.Detail, e.Node = c.Call.Now, command.Text+" -- "+c.Address, uint64(c.Log.Node())
	m, err := e.Mutation(in)
	return []mutation.Mutation{m}, err
}

// CheckRunning returns an error if the connector no longer makes progress with the definition of the statement or a
// later one.
func (c *Change) CheckRunning() error {
	v, err := c.Materializer.View()
	if err != nil {
		return err
	}
	defer v.Close()
	all, err := connectordef.All(v)
	i := slices.IndexFunc(all, func(other *connectordef.Connector) bool { return other.ID == c.ID })
	if err != nil || i < 0 {
		return cmp.Or(err, error(Stopf("%s was dropped", c.Object)))
	}
	s, err := all[i].Status(v)
	if err == nil && (s.State == connectordef.Stopped || s.State == connectordef.Paused) {
		return Stopf("%s is %s", c.Object, strings.TrimSuffix(string(s.State)+": "+s.Error, ": ")).WithHint("%s", s.Hint)
	}
	return err
}

// Pause disables a connector that is being dropped.
func (c *Change) Pause(ctx context.Context) error {
	c.Enabled = false
	err := c.store(ctx, false)
	c.Epoch++
	return err
}

func (c *Change) drop(ctx context.Context, kind Kind) error {
	if err := kind.Drop(ctx, c); err != nil {
		return err
	}
	return c.commit(ctx, true, func(d *ddl.Editor, o catalog.Object) { d.DropObject(&o, false) })
}
