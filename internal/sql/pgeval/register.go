package pgeval

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/datum"
)

func init() {
	builtin.Register(slices.Concat(
		arithmeticFunctions(), numericFunctions(), inexactFunctions(roundedPrefix), castFunctions(), recent(compositeFunctions(), zoned("pg_row_json(ANY, TEXT, TEXT?) JSON", toJSON)),
		textFunctions(), byteaFunctions(), byteaBitFunctions(), addressFunctions(), rangeFunctions(), formatFunctions(), likeFunctions(), regexpFunctions(),
		timeFunctions(), intervalFunctions(), datePartFunctions(), pictureFunctions(),
		arrayFunctions(), jsonFunctions(), toJSONFunctions(), checkFunctions(), volatileFunctions(),
		recent(exactNumericFunctions(), systemColumnFunctions(), assignFunctions(), seededHashFunctions(), timeTZFunctions()),
		recent(vectorFunctions(), searchFunctions(), trigramFunctions(), cryptoFunctions(), uuidFunctions(), networkFunctions()),
		since(feature.Conversions, longFunctions(), inexactFunctions(builtin.UnroundedPrefix), jsonPathFunctions(), fittingFunctions()),
	)...)
}

// define returns a function that is NULL if an argument is. The declaration has Kalam's types, as in
// "pg_lpad(TEXT, INTEGER, TEXT?) TEXT". A parameter may also be ANY or LIST. One with ? is optional,
// and one with ... occurs any number of times.
func define(declaration string, eval builtin.Evaluator) builtin.Extension {
	name, rest, _ := strings.Cut(declaration, "(")
	parameters, result, _ := strings.Cut(rest, ") ")
	f := builtin.Extension{Name: name, Result: declaredType(result), Variadic: strings.HasSuffix(parameters, "..."), Eval: eval}
	for parameter := range strings.SplitSeq(parameters, ", ") {
		bare := strings.TrimRight(parameter, "?.")
		if f.Parameters = append(f.Parameters, declaredType(bare).Kind); bare != parameter {
			f.Optional++
		}
	}
	return f
}

func declaredType(name string) datum.Type {
	if k, ok := map[string]datum.Kind{"ANY": datum.Null, "LIST": datum.List, "DECIMAL": datum.Decimal}[name]; ok {
		return datum.Type{Kind: k}
	}
	t, err := datum.ParseType(name)
	if err != nil {
		panic(err)
	}
	return t
}

func calledOnNull(f builtin.Extension) builtin.Extension {
	f.CalledOnNull = true
	return f
}

// recent marks the functions that came with feature.Routines.
func recent(lists ...[]builtin.Extension) []builtin.Extension {
	return since(feature.Routines, lists...)
}

func since(version feature.Version, lists ...[]builtin.Extension) []builtin.Extension {
	all := slices.Concat(lists...)
	for i := range all {
		all[i].Since = max(all[i].Since, version)
	}
	return all
}

func queryOnly(f builtin.Extension) builtin.Extension {
	f.Scope = builtin.QueryOnly
	return f
}

func extended(f builtin.Extension) builtin.Extension {
	f.Scope = builtin.Extended
	return f
}

// secret marks a function that takes a password. Only a definition stores its calls.
func secret(f builtin.Extension) builtin.Extension {
	f.Since = feature.Conversions
	return extended(f)
}

// invalid returns the error for an argument that PostgreSQL rejects with an SQLSTATE.
func invalid(state, format string, args ...any) error {
	return problem.New(problem.InvalidValue, format, args...).WithState(state)
}

// unsupported returns the error for an argument that only PostgreSQL accepts.
func unsupported(format string, args ...any) error {
	return problem.New(problem.Unsupported, format+" is not supported", args...)
}
