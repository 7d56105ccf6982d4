package undo

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/query/define/derived"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/policy"
	"kalamlog.dev/kalam/query/postgres/pgsql"
	"kalamlog.dev/kalam/query/routine/callback"
	"kalamlog.dev/kalam/query/routine/routinedef"
)

// This file records what CASCADE drops with a table. What depends on several tables is in the record of each,
// and returns with the last of them.

// dependentsOf returns what depends on t in c, and is missing from after. With wholeSchema, it adds all else
// that the schema of t has lost.
func dependentsOf(c, after *catalog.Catalog, t *catalog.Table, wholeSchema bool) *catalog.Dependents {
	all := &catalog.Dependents{Inputs: map[uint32][]catalog.PolicyInput{}}
	views, objects := c.DependentViews(t.QualifiedName(), nil), ddl.Users(c, catalog.Use{Table: t.ID})
	if wholeSchema {
		for _, v := range c.Dependents() {
			if v.Namespace == t.Namespace && !slices.Contains(views, v) {
				views = append(c.DependentViews(v.QualifiedName(), views), v)
			}
		}
		all.Enums = slices.DeleteFunc(c.Types().EnumsIn(t.Namespace), func(e *datum.Enum) bool { return after.Enum(e.Namespace, e.Name) != nil })
		for _, e := range all.Enums {
			objects = append(objects, ddl.Users(c, catalog.EnumUse(e))...)
		}
		for _, o := range c.Objects().In(t.Namespace) {
			objects = slices.Concat(objects, []*catalog.Object{o}, ddl.Users(c, catalog.Use{Object: o.ID}))
		}
	}
	for _, v := range slices.Backward(views) {
		if identity.IsTemporary(v.Namespace) || v.Table != nil && !canKeep(v.Table) {
			continue
		}
		all.Views = append(all.Views, droppedView(c, v))
		objects = append(objects, ddl.Users(c, c.UseNamed(v.Namespace, v.Name))...)
		if v.Table == nil {
			objects = append(objects, c.Objects().OnView(v)...)
		}
	}
	for _, o := range objects {
		kept := o.Table != 0 && after.TableByID(o.Table) == nil // in the record of its own table
		if !kept && !identity.IsTemporary(o.Namespace) && after.Objects().ByID(o.ID) == nil && !slices.Contains(all.Objects, o) {
			all.Objects = append(all.Objects, o)
			if o.NamesUses {
				all.Inputs[o.ID] = bodyInputs(c, o)
			}
		}
	}
	for _, p := range policy.Dependents(c, t.ID) {
		if after.TableByID(p.Table) != nil {
			all.Policies = append(all.Policies, catalog.DroppedPolicy{Policy: p, Inputs: policyInputs(c, p)})
		}
	}
	if len(all.Views)+len(all.Objects)+len(all.Policies)+len(all.Enums) == 0 {
		return nil
	}
	return all
}

// canKeep reports whether a materialized view or a queue has rows to keep.
func canKeep(t *catalog.Table) bool { return !t.IsNew() && t.Derived.Active != nil }

func droppedView(c *catalog.Catalog, v *catalog.StoredView) catalog.DroppedView {
	if v.Table != nil {
		return catalog.DroppedView{Table: v.Table.ID, Inputs: inputsOf(c, v)}
	}
	return catalog.DroppedView{View: v, Inputs: inputsOf(c, v)}
}

// policyInputs is policy.Inputs for one policy, which c need not have.
func policyInputs(c *catalog.Catalog, p *rights.Policy) []catalog.PolicyInput {
	alone := *p
	alone.To = nil // its roles may be gone
	d := ddl.Edit(c).RemovePolicies(p.Table).PutPolicy(&alone)
	if d.Apply() != nil {
		return nil
	}
	return append(policy.Inputs(d.Catalog, c.TableByID(p.Table)), inlinedByPolicies(c, p)...)
}

// functionInput begins the Type of an input that stands for the definition of an inlined function.
const functionInput = "function "

// inlinedBy returns the inputs for the functions whose bodies some stored queries or conditions contain.
func inlinedBy(c *catalog.Catalog, texts ...string) (all []catalog.PolicyInput) {
	var identities strings.Builder
	for _, text := range texts {
		_, functions := pgsql.InlinedSource(text)
		identities.WriteString(functions)
	}
	if identities.Len() == 0 {
		return nil
	}
	for _, o := range c.Objects().OfKind(catalog.RoutineObject) {
		name := callback.RoutineOf(o).String()
		if !strings.Contains(identities.String(), name) {
			continue
		}
		if o.ActsAsOwner {
			name += o.Owner
		}
		digest := sha256.Sum256(append([]byte(name), o.Definition...))
		all = append(all, catalog.PolicyInput{Type: functionInput + hex.EncodeToString(digest[:])})
	}
	return all
}

func inlinedByPolicies(c *catalog.Catalog, policies ...*rights.Policy) (all []catalog.PolicyInput) {
	for _, p := range policies {
		all = append(all, inlinedBy(c, p.Using, p.Check)...)
	}
	return all
}

// sameInputs reports whether a definition with the recorded inputs still has its meaning. A function may
// be missing, but not replaced. The records of release 0.4 list no functions.
func sameInputs(recorded, now []catalog.PolicyInput) bool {
	isFunction := func(in catalog.PolicyInput) bool { return strings.HasPrefix(in.Type, functionInput) }
	isReplaced := func(in catalog.PolicyInput) bool { return isFunction(in) && !slices.Contains(recorded, in) }
	if slices.ContainsFunc(recorded, isFunction) && slices.ContainsFunc(now, isReplaced) {
		return false
	}
	return slices.Equal(slices.DeleteFunc(slices.Clone(recorded), isFunction), slices.DeleteFunc(slices.Clone(now), isFunction))
}

// inputsOf returns what the names in the query of v resolve to. A name that does not resolve has a zero element.
func inputsOf(c *catalog.Catalog, v *catalog.StoredView) (all []catalog.PolicyInput) {
	uses := v.Uses
	if v.Table != nil { // its plan contains the plain views and the functions
		for _, below := range derived.Reach(c, &catalog.Generation{Uses: v.Uses}).Views {
			uses = slices.Concat(uses, below.Uses)
		}
		for _, g := range v.Table.Derived.Generations() {
			all = append(all, inlinedBy(c, g.Query)...)
		}
	}
	for _, u := range uses {
		t := c.TableNamed(u.Namespace, u.Name)
		if below := c.StoredView(u.Namespace, u.Name); below != nil {
			all = append(all, viewInput(below))
			continue
		}
		if t == nil {
			all = append(all, catalog.PolicyInput{})
			continue
		}
		all = append(all, catalog.PolicyInput{Table: t.ID})
		for _, name := range u.Columns {
			input := catalog.PolicyInput{Table: t.ID}
			if place, ok := t.Schema().Column(name); ok {
				input.Column, input.Type = t.Schema().Columns[place].ID, t.Schema().Columns[place].Type.String()
			}
			all = append(all, input)
		}
	}
	return all
}

func viewInput(v *catalog.StoredView) catalog.PolicyInput {
	digest := sha256.Sum256([]byte(v.Owner + "\x00" + v.Query))
	return catalog.PolicyInput{Type: hex.EncodeToString(digest[:])}
}

// bodyInputs returns the names that the uses of a routine have in c, and the columns that its body may name.
func bodyInputs(c *catalog.Catalog, o *catalog.Object) (all []catalog.PolicyInput) {
	d, err := catalog.DefinitionOf[routinedef.Definition](o)
	if err != nil {
		return nil
	}
	words := map[string]bool{}
	for t := range parse.Tokens(d.Body) {
		words[strings.ToLower(cmp.Or(t.Name(), t.Text))] = true
	}
	for _, u := range o.Uses {
		namespace, name, _ := c.Used(u) // a missing object has no name
		all = append(all, catalog.PolicyInput{Type: namespace + "." + name})
		if v := c.StoredView(namespace, name); u.View != "" && v != nil {
			all = append(all, viewInput(v))
		}
		t := c.TableByID(u.Table)
		if u.Table == 0 || t == nil {
			continue
		}
		for _, column := range t.Schema().Columns {
			if words["*"] || words["natural"] || words[strings.ToLower(catalog.UnescapedName(column.Name))] {
				all = append(all, catalog.PolicyInput{Table: t.ID, Column: column.ID, Type: column.Name + " " + column.Type.String()})
			}
		}
	}
	return all
}
