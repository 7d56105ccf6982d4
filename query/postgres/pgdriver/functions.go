package pgdriver

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/query/admin"
	"kalamlog.dev/kalam/query/define/cron"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/parse/sqltree"
	"kalamlog.dev/kalam/query/postgres/pgfunc"
	"kalamlog.dev/kalam/query/session"
	"kalamlog.dev/kalam/query/session/setting"
)

const currentSetting = "current_setting(text, bool?) text"

// functions returns the overloads of a function that reads the session.
func (p *processor) functions(name string) []pgfunc.Signature {
	switch name {
	case "current_setting":
		return []pgfunc.Signature{{Declaration: currentSetting, Emit: p.inlineSetting}}
	case "pg_listening_channels":
		p.inline(name)
		return p.listeningChannels()
	case "pg_backend_pid":
		p.inline(name)
		return constantFunction("pg_backend_pid() int4", sqltree.Cast.With("INTEGER", sqltree.Int(p.Local.ProcessID)))
	}
	return nil
}

func constantFunction(declaration string, value *sqltree.Node) []pgfunc.Signature {
	return []pgfunc.Signature{{Declaration: declaration, Emit: func(*pgfunc.Env, pgfunc.Call) (pgfunc.Result, error) {
		return pgfunc.Result{Expr: pgfunc.Expr{Node: value}}, nil
	}}}
}

// plainParam returns the number of a parameter that is only cast to text or boolean, or 0.
func plainParam(n *sqltree.Node) int {
	for n.Is(sqltree.Cast) && (n.Text == "TEXT" || n.Text == "BOOLEAN") {
		n = n.Args[0]
	}
	return n.ParamNumber()
}

// inlineSetting translates current_setting to its value. A custom setting is read when the statement runs.
func (p *processor) inlineSetting(_ *pgfunc.Env, c pgfunc.Call) (r pgfunc.Result, err error) {
	r.Node = sqltree.Cast.With("TEXT", sqltree.Null)
	args := make([]datum.Value, len(c.Args))
	for i, x := range c.Args {
		switch number := plainParam(x.Node); {
		case x.Constant != nil:
			args[i], err = p.style().ParseText(*x.Constant, x.Type)
		case number > 0:
			args[i], err = p.style().Convert(p.constantParam(number), x.Type)
		case !x.Null:
			err = problem.New(problem.Unsupported, "current_setting needs constants or parameters here")
		}
		if err != nil || args[i].IsNull() {
			return r, err
		}
	}
	name := strings.ToLower(args[0].Str())
	if setting.IsCustom(name) {
		p.inlined, r.Node = append(p.inlined, name), customSetting(args)
		return r, nil
	}
	p.inline(name)
	v, err := p.currentSetting(args)
	if !v.IsNull() {
		r.Node = sqltree.Cast.With("TEXT", sqltree.String.With(v.Str()))
	}
	if p.Describe { // it may be set before the statement runs
		err = nil
	}
	return r, err
}

func customSetting(args []datum.Value) *sqltree.Node {
	name := sqltree.String.With(args[0].Str())
	if len(args) > 1 && args[1].Bool() {
		return sqltree.Fill("CAST(pg_current_setting($1, TRUE) AS TEXT)", name)
	}
	return sqltree.Fill("CAST(pg_current_setting($1) AS TEXT)", name)
}

// effects returns the declarations of a function that runEffect computes.
func effects(name string) []string {
	switch name {
	case "current_setting":
		return []string{currentSetting}
	case "set_config":
		return []string{"set_config(text, text, bool) text"}
	case "pg_trigger_depth", "inet_client_port":
		return []string{name + "() int4"}
	case "txid_current", "txid_current_if_assigned":
		return []string{name + "() int8"}
	case "inet_client_addr":
		return []string{name + "() inet"}
	case "pg_current_xact_id", "pg_current_xact_id_if_assigned":
		return []string{name + "() xid8"}
	case "pg_export_snapshot", "current_query":
		return []string{name + "() text"}
	case "pg_notify":
		return []string{"pg_notify(text, text) void"}
	case "set_limit":
		return []string{"set_limit(float4) float4"}
	case "pg_sleep":
		return []string{"pg_sleep(float8) void"}
	case "pg_cancel_backend", "pg_terminate_backend":
		return []string{name + "(int4) bool"}
	case "pg_stat_statements_reset":
		return []string{name + "(oid?, oid?, int8?) void"}
	case "pg_advisory_unlock_all":
		return []string{name + "() void"}
	}
	switch strings.TrimSuffix(name, "_shared") {
	case "pg_advisory_lock", "pg_advisory_xact_lock":
		return []string{name + "(int8) void", name + "(int4, int4) void"}
	case "pg_try_advisory_lock", "pg_try_advisory_xact_lock", "pg_advisory_unlock":
		return []string{name + "(int8) bool", name + "(int4, int4) bool"}
	}
	return cron.Declarations[name]
}

var void = datum.TextOf("")

func (p *processor) runEffect(ctx context.Context, name string, args []datum.Value) (datum.Value, error) {
	if name == "set_config" {
		return p.setConfig(args[0], args[1], args[2])
	}
	if name == "pg_notify" {
		return void, p.notify(ctx, orEmpty(args[0]), orEmpty(args[1]))
	}
	if cron.Declarations[name] != nil {
		return p.cron(ctx, name, args)
	}
	if slices.ContainsFunc(args, datum.Value.IsNull) {
		return datum.Value{}, nil
	}
	switch name {
	case "current_setting":
		return p.currentSetting(args)
	case "set_limit":
		_, err := p.setConfig(datum.TextOf(setting.SearchNames[setting.SimilarityThreshold]), datum.TextOf(args[0].String()), datum.BoolOf(false))
		return args[0], err
	case "pg_sleep":
		if seconds := args[0].Float(); seconds > 0 {
			clock.Sleep(ctx, time.Duration(min(seconds, math.MaxInt32)*float64(time.Second)))
		}
		return void, nil
	case "pg_trigger_depth":
		return datum.IntOf(datum.Integer, int64(p.Local.TriggerDepth)), nil
	case "txid_current", "pg_current_xact_id":
		return p.transactionID(true), nil
	case "txid_current_if_assigned", "pg_current_xact_id_if_assigned":
		return p.transactionID(p.Local.TriggerDepth > 0 || p.terms.Changes() != nil && !p.terms.Changes().IsEmpty()), nil
	case "current_query", "inet_client_addr", "inet_client_port":
		return clientFunction(name, p.session())
	case "pg_export_snapshot":
		id, err := p.driver.Sessions.Snapshots.Add(p.Isolation)
		return datum.TextOf(id), err
	case "pg_cancel_backend":
		return p.signalBackend(args[0].Int(), nil)
	case "pg_terminate_backend":
		return p.signalBackend(args[0].Int(), errTerminated)
	case "pg_stat_statements_reset":
		return void, admin.ClearStatistics(p.driver.Activity, p.Caller, args...)
	case "pg_advisory_unlock_all":
		p.Local.Locks().UnlockAll(ctx)
		return void, nil
	}
	return p.advisory(ctx, name, args)
}

// transactionID returns an ID that is unique in the cluster, or NULL if the transaction has and gets none.
func (p *processor) transactionID(assign bool) datum.Value {
	id := &p.number
	if x := p.terms.Interactive(); x != nil {
		id = &x.Number
	}
	if *id == 0 && !assign {
		return datum.Value{}
	}
	if *id == 0 {
		*id = p.IDs.Snowflake(clock.Micros(p.driver.Clock))
	}
	return datum.IntOf(datum.BigInt, *id)
}

// clientFunction describes the client of s, which may be nil.
func clientFunction(name string, s *session.Session) (none datum.Value, _ error) {
	if s == nil {
		return none, nil
	}
	switch address, statement := s.Client(); {
	case name == "current_query":
		return datum.TextOf(statement), nil
	case !address.IsValid():
		return none, nil
	case name == "inet_client_port":
		return datum.IntOf(datum.Integer, int64(address.Port())), nil
	default:
		return pgvalue.ParseText(address.Addr().WithZone("").String(), pgvalue.Builtin(pgvalue.Inet), time.UTC)
	}
}

func (p *processor) signalBackend(pid int64, fatal error) (datum.Value, error) {
	found, err := p.driver.Sessions.Signal(p.Call, p.driver.Materializer.Catalog().Rights(), pid, fatal)
	if !found {
		p.warnings = []string{fmt.Sprintf("PID %d is not a connection of this node", pid)}
	}
	return datum.BoolOf(found), err
}

func (p *processor) currentSetting(args []datum.Value) (datum.Value, error) {
	text, err := p.Local.Settings.Show(args[0].Str(), p.driver.Sessions.SettingContext(p.Call))
	if missingOK := len(args) > 1 && args[1].Bool(); missingOK && problem.Is(err, problem.UnknownSetting) {
		return datum.Value{}, nil
	}
	return datum.TextOf(text), err
}

func (p *processor) setConfig(name, value, local datum.Value) (none datum.Value, _ error) {
	if name.IsNull() {
		return none, problem.New(problem.InvalidSetting, "SET requires parameter name").WithState("22004")
	}
	x := parse.SetSetting{Name: strings.ToLower(name.Str()), Local: !local.IsNull() && local.Bool()}
	if !value.IsNull() {
		x.Values = []string{value.Str()}
	}
	if _, err := p.Local.Settings.Set(x, p.driver.Sessions.SettingContext(p.Call)); err != nil {
		return none, err
	}
	return p.currentSetting([]datum.Value{name})
}

var errTerminated = problem.New(problem.Cancelled, "terminating connection due to administrator command").WithState("57P01")
