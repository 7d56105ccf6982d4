package jsonb

import (
	"cmp"
	"slices"
	"strconv"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/jsonscan"
	"kalamlog.dev/kalam/internal/sql/meter"
)

// Limits of an assignment.
const (
	maxSubscripts = 100
	maxPadding    = 100_000
)

// Assign is doc[a][b] = value. It creates missing containers, and pads arrays with null.
func Assign(b *meter.Budget, doc string, path []datum.Value, value string) (datum.Value, error) {
	if slices.ContainsFunc(path, datum.Value.IsNull) {
		return datum.Value{}, problem.New(problem.InvalidValue, "jsonb subscript in assignment must not be null").WithState("22004")
	}
	if len(path) > maxSubscripts {
		return datum.Value{}, problem.New(problem.TooExpensive, "an assignment can have at most %d subscripts", maxSubscripts)
	}
	doc, err := assigned(b, doc, path, cmp.Or(value, "null"))
	if err != nil {
		return datum.Value{}, err
	}
	return datum.ParseJSONB(doc)
}

func assigned(b *meter.Budget, doc string, path []datum.Value, value string) (string, error) {
	if len(path) == 0 {
		return value, nil
	}
	step := path[0].String()
	if _, err := strconv.ParseInt(step, 10, 32); err == nil {
		doc = cmp.Or(doc, "[]")
	}
	if doc = cmp.Or(doc, "{}"); !jsonscan.IsContainer(doc) {
		return "", problem.New(problem.InvalidValue, "cannot replace existing key").WithState("22023")
	}
	members := jsonscan.MembersOf(doc)
	i, err := memberIndex(doc, members, step)
	switch {
	case err != nil:
		return "", err
	case i < 0 && doc[0] == '{':
		i, members = len(members), append(members, jsonscan.Member{Name: step})
	case i < 0 || i > len(members)+maxPadding:
		return "", problem.New(problem.InvalidValue, "path element is out of range: %s", problem.Shorten(step)).WithState("22023")
	case i >= len(members):
		members = slices.Concat(members, slices.Repeat([]jsonscan.Member{{Raw: "null"}}, i-len(members)), []jsonscan.Member{{}})
	}
	if err := b.Spend(datum.Cost{Steps: int64(4*len(doc) + 64*len(members)*len(path))}); err != nil {
		return "", err
	}
	members[i].Raw, err = assigned(b, members[i].Raw, path[1:], value)
	return jsonscan.ContainerOf(doc[0], members), err
}
