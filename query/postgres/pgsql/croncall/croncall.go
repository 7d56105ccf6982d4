// Package croncall interprets the calls and grants that refer to the schema cron.
package croncall

import (
	"slices"
	"strings"

	pg "github.com/pganalyze/pg_query_go/v6"
)

// cronParameters has the parameter names of the overloads in the schema cron, the shorter ones first.
var cronParameters = map[string][]string{
	"schedule":             {"schedule command", "job_name schedule command"},
	"schedule_in_database": {"job_name schedule command database username active"},
	"alter_job":            {"job_id schedule command database username active"},
	"unschedule":           {"job_id", "job_name"},
}

// Arguments returns the arguments of a call. For a function of the schema cron, it orders the
// named ones, and puts NULL in the gaps.
func Arguments(f *pg.FuncCall) []*pg.Node {
	if n := len(f.Funcname); n > 1 && f.Funcname[n-2].GetString_().GetSval() == "cron" {
		for _, parameters := range cronParameters[f.Funcname[n-1].GetString_().GetSval()] {
			if args := inOrderOf(strings.Fields(parameters), f.Args); args != nil {
				return args
			}
		}
	}
	return f.Args
}

// inOrderOf returns nil if the arguments do not fit the parameters.
func inOrderOf(parameters []string, args []*pg.Node) []*pg.Node {
	omitted := &pg.Node{Node: &pg.Node_AConst{AConst: &pg.A_Const{Isnull: true, Location: -1}}}
	ordered, end := slices.Repeat([]*pg.Node{omitted}, len(parameters)), 0
	for i, n := range args {
		if named := n.GetNamedArgExpr(); named != nil {
			i, n = slices.Index(parameters, named.Name), named.Arg
		}
		if i < 0 || i >= len(ordered) || ordered[i] != omitted {
			return nil
		}
		ordered[i], end = n, max(end, i+1)
	}
	return ordered[:end]
}

// IsGrant reports whether a statement grants privileges on the schema cron, which needs none.
func IsGrant(g *pg.GrantStmt) bool {
	return g.IsGrant && len(g.Objects) == 1 && g.Objects[0].GetString_().GetSval() == "cron"
}
