package function

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/query/routine/routinedef"
	"kalamlog.dev/kalam/query/session/setting"
)

func (s definer) setOptions(r *routinedef.Routine, options []*pg.Node) error {
	seen := map[string]bool{}
	for _, n := range options {
		o := n.GetDefElem()
		if seen[o.Defname] && o.Defname != "set" {
			return problem.New(problem.SyntaxError, "conflicting or redundant options")
		}
		if r.Procedure && !slices.Contains([]string{"as", "language", "security", "set"}, o.Defname) {
			return invalid("invalid attribute in procedure definition")
		}
		if err := s.setOption(r, o); err != nil {
			return err
		}
		seen[o.Defname] = true
	}
	if r.Rows != 0 && !r.Set {
		return invalid("ROWS is not applicable when function does not return a set").WithState("22023")
	}
	return nil
}

func (s definer) setOption(r *routinedef.Routine, o *pg.DefElem) (err error) {
	word, on := o.Arg.GetString_().GetSval(), o.Arg.GetBoolean().GetBoolval()
	switch o.Defname {
	case "as":
		r.Body = o.Arg.GetList().Items[0].GetString_().GetSval()
	case "language":
		r.Language = word
	case "volatility":
		r.Volatility = routinedef.Volatility(word)
	case "strict":
		r.Strict = on
	case "security":
		r.Definer = on
	case "leakproof":
		if r.Leakproof = on; on {
			return s.RequireAdmin("define leakproof functions")
		}
	case "parallel":
		if !slices.Contains([]string{"safe", "restricted", "unsafe"}, word) {
			return problem.New(problem.SyntaxError, `parameter "parallel" must be SAFE, RESTRICTED, or UNSAFE`)
		}
		r.Parallel = strings.TrimPrefix(word, "unsafe")
	case "cost":
		r.Cost, err = positive(o)
	case "rows":
		r.Rows, err = positive(o)
	case "set":
		return s.setSetting(r, o.Arg.GetVariableSetStmt())
	default:
		return problem.New(problem.Unsupported, "the option %s of a function is not supported", strings.ToUpper(o.Defname))
	}
	return err
}

func positive(o *pg.DefElem) (float64, error) {
	n, err := strconv.ParseFloat(cmp.Or(o.Arg.GetFloat().GetFval(), strconv.Itoa(int(o.Arg.GetInteger().GetIval()))), 64)
	if err != nil || n <= 0 {
		return 0, invalid("%s must be positive", strings.ToUpper(o.Defname)).WithState("22023")
	}
	return n, nil
}

// setSetting applies a SET or RESET clause.
func (s definer) setSetting(r *routinedef.Routine, st *pg.VariableSetStmt) error {
	name := strings.ToLower(st.Name)
	r.Settings = slices.DeleteFunc(slices.Clone(r.Settings), func(old routinedef.Setting) bool { return name == "" || old.Name == name })
	switch st.Kind {
	case pg.VariableSetKind_VAR_RESET, pg.VariableSetKind_VAR_RESET_ALL, pg.VariableSetKind_VAR_SET_DEFAULT:
		return nil
	case pg.VariableSetKind_VAR_SET_MULTI:
		return problem.New(problem.Unsupported, "a function cannot set the modes of a transaction")
	default:
		value, err := s.settingValue(st)
		r.Settings = append(r.Settings, routinedef.Setting{Name: name, Value: value})
		return err
	}
}

func (s definer) settingValue(st *pg.VariableSetStmt) (string, error) {
	trial := s.Local.Settings
	if st.Kind == pg.VariableSetKind_VAR_SET_CURRENT {
		return trial.Show(st.Name, s.Settings)
	}
	x, err := setting.Assignment(st)
	if err != nil {
		return "", err
	}
	_, err = trial.Set(*x, s.Settings)
	return strings.Join(x.Values, ", "), err
}
