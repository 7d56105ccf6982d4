package security

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/define/derived"
	"kalamlog.dev/kalam/query/define/proposal"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/policy"
)

// CreatePolicy runs CREATE POLICY.
func (s *Definer) CreatePolicy(ctx context.Context, st parse.CreatePolicy) (result.Summary, error) {
	var warnings []string
	sum, err := s.Alter(ctx, func(c *catalog.Catalog) ([]mutation.Mutation, error) {
		t, err := s.owned(c, st.Table)
		if err != nil {
			return nil, err
		}
		if policyOf(c, t, st.Name) != nil {
			return nil, problem.New(problem.DuplicatePolicy, "policy %q for table %q already exists", st.Name, t.Name)
		}
		d := ddl.Edit(c)
		if t.RowSecurity != catalog.RowSecurityDisabled {
			warnings = derived.ProtectDependents(s.Definition, d, t)
		}
		return d.Add(s.statePolicy(ctx, c, mutation.Insert, &rights.Policy{
			Table: t.ID, Name: st.Name, Restrictive: st.Restrictive, For: st.For, To: s.Roles(st.To), Using: s.condition(st.Using), Check: s.condition(st.Check),
			Schema: s.Namespace,
		}, st.Using, st.Check)).Result()
	})
	sum.Warnings = warnings
	return sum, err
}

// AlterPolicy runs ALTER POLICY.
func (s *Definer) AlterPolicy(ctx context.Context, st parse.AlterPolicy) (result.Summary, error) {
	return s.Alter(ctx, func(c *catalog.Catalog) ([]mutation.Mutation, error) {
		t, old, err := s.policy(c, st.Table, st.Name)
		if err != nil {
			return nil, err
		}
		p := *policy.Restated(c, old)
		if st.Rename != "" {
			if policyOf(c, t, st.Rename) != nil {
				return nil, problem.New(problem.DuplicatePolicy, "policy %q for table %q already exists", st.Rename, t.Name)
			}
			p.Name = st.Rename
			return ddl.Edit(c).Add(s.putPolicy(ctx, c, mutation.Insert, &p, parse.Part{}, parse.Part{})).Add(dropPolicyRow(c, old)).
				Add(s.moveComment(c, t, old.Name, p.Name)).Result()
		}
		if st.HasTo {
			p.To = s.Roles(st.To)
		}
		if !st.Using.Empty() {
			p.Using = s.condition(st.Using)
		}
		if !st.Check.Empty() {
			p.Check = s.condition(st.Check)
		}
		if st.Using.Empty() && st.Check.Empty() {
			return s.putPolicy(ctx, c, mutation.Upsert, &p, st.Using, st.Check)
		}
		return s.statePolicy(ctx, c, mutation.Upsert, &p, st.Using, st.Check)
	})
}

// DropPolicy runs DROP POLICY.
func (s *Definer) DropPolicy(ctx context.Context, st parse.DropPolicy) (result.Summary, error) {
	return s.Drop(ctx, func(c *catalog.Catalog) ([]mutation.Mutation, error) {
		_, p, err := s.policy(c, st.Table, st.Name)
		if st.IfExists && (proposal.IsUnknownTable(err) || problem.Is(err, problem.UnknownPolicy)) {
			return nil, nil
		}
		if err != nil {
			return nil, err
		}
		return s.RemovePolicy(c, p)
	})
}

// RemovePolicy returns the mutations that drop p and keep its table protected. It checks no privileges.
func (s *Definer) RemovePolicy(c *catalog.Catalog, p *rights.Policy) ([]mutation.Mutation, error) {
	t := c.TableByID(p.Table)
	ms, _, err := s.secure(c, t)
	return ddl.Edit(c).Add(ms, err).Add(dropPolicyRow(c, p)).Add(s.moveComment(c, t, p.Name, "")).Result()
}

// secure returns the mutations that enable row security on t, unless it was disabled, so that it
// outlasts the last policy. since is the table's PoliciesSince after them.
func (s *Definer) secure(c *catalog.Catalog, t *catalog.Table) (ms []mutation.Mutation, since int64, err error) {
	if t.PoliciesSince != 0 {
		return nil, t.PoliciesSince, nil
	}
	next := s.secured(c, t)
	ms, err = ddl.Edit(c).ReplaceTable(next, s.Now).Result()
	return ms, next.PoliciesSince, err
}

// secured returns a copy of t as secure leaves it.
func (s *Definer) secured(c *catalog.Catalog, t *catalog.Table) *catalog.Table {
	next := ddl.Alter(t).Table()
	if t.PoliciesSince != 0 {
		return next
	}
	next.RowSecurity = cmp.Or(t.RowSecurity, catalog.RowSecurityEnabled)
	next.PoliciesSince = max(s.Now, 1)
	for _, p := range c.Rights().Policies(t.ID) { // the clock may have gone back
		next.PoliciesSince = max(next.PoliciesSince, p.Created+1)
	}
	return next
}

// CommentOnPolicy runs COMMENT ON POLICY.
func (s *Definer) CommentOnPolicy(ctx context.Context, st parse.Comment) (result.Summary, error) {
	return s.Alter(ctx, func(c *catalog.Catalog) ([]mutation.Mutation, error) {
		t, p, err := s.policy(c, st.Name, st.Part)
		if err := cmp.Or(err, s.Writer.Require(ctx, feature.Routines, "COMMENT ON POLICY")); err != nil {
			return nil, err
		}
		return s.setComments(c, t, map[string]string{p.Name: st.Text})
	})
}

// moveComment gives the comment of a policy to another name, or removes it if that is empty.
func (s *Definer) moveComment(c *catalog.Catalog, t *catalog.Table, from, to string) ([]mutation.Mutation, error) {
	if t.PolicyComments[from] == "" {
		return nil, nil
	}
	return s.setComments(c, t, map[string]string{from: "", to: t.PolicyComments[from]})
}

// setComments also secures the table, so that DROP POLICY never has to replace it twice.
func (s *Definer) setComments(c *catalog.Catalog, t *catalog.Table, byPolicy map[string]string) ([]mutation.Mutation, error) {
	next := s.secured(c, t)
	next.PolicyComments = maps.Collect(maps.All(t.PolicyComments))
	maps.Copy(next.PolicyComments, byPolicy)
	maps.DeleteFunc(next.PolicyComments, func(name, text string) bool { return name == "" || text == "" })
	return ddl.Edit(c).ReplaceTable(next, s.Now).Result()
}

// statePolicy is putPolicy for a policy that gets new conditions.
func (s *Definer) statePolicy(ctx context.Context, c *catalog.Catalog, op mutation.Op, p *rights.Policy, using, check parse.Part) ([]mutation.Mutation, error) {
	ms, since, err := s.secure(c, c.TableByID(p.Table))
	if err != nil {
		return nil, err
	}
	p.Created = max(s.Now, since)
	put, err := s.putPolicy(ctx, c, op, p, using, check)
	if err != nil {
		return nil, err
	}
	return append(ms, put...), policy.CheckRecursion(c, p)
}

// owned finds a table whose policies the caller may change.
func (s *Definer) owned(c *catalog.Catalog, name parse.TableName) (*catalog.Table, error) {
	t, err := c.Table(s.NamespaceOf(name), name.Name)
	if err == nil && t.ID < catalog.FirstUserTable {
		err = problem.New(problem.Forbidden, "%s belongs to the server", t.QualifiedName())
	}
	if err == nil {
		err = authorize.For(c, s.Caller).RequireOwner(t.Object())
	}
	return t, call.At(err, name.Position)
}

func (s *Definer) policy(c *catalog.Catalog, table parse.TableName, name string) (*catalog.Table, *rights.Policy, error) {
	t, err := s.owned(c, table)
	if err != nil {
		return nil, nil, err
	}
	p := policyOf(c, t, name)
	if p == nil {
		return t, nil, problem.New(problem.UnknownPolicy, "policy %q for table %q does not exist", name, t.Name)
	}
	return t, p, nil
}

func policyOf(c *catalog.Catalog, t *catalog.Table, name string) *rights.Policy {
	all := c.Rights().Policies(t.ID)
	if i := slices.IndexFunc(all, func(p *rights.Policy) bool { return p.Name == name }); i >= 0 {
		return all[i]
	}
	return nil
}

// putPolicy checks a policy and returns the mutation that stores it. using and check are the parts
// of the statement that its conditions stand in.
func (s *Definer) putPolicy(ctx context.Context, c *catalog.Catalog, op mutation.Op, p *rights.Policy, using, check parse.Part) ([]mutation.Mutation, error) {
	for _, role := range p.To {
		if !c.Rights().Exists(role) {
			return nil, problem.New(problem.UnknownRole, "role %q does not exist", role)
		}
	}
	if p.For == identity.Insert && p.Using != "" {
		return nil, problem.New(problem.InvalidDefinition, "a policy for INSERT has WITH CHECK alone").At(using.At(s.Text))
	}
	if p.For&(identity.Insert|identity.Update) == 0 && p.Check != "" {
		return nil, problem.New(problem.InvalidDefinition, "a policy for %s has USING alone", p.For).At(check.At(s.Text))
	}
	for _, part := range []parse.Part{using, check} {
		if part.Empty() {
			continue
		}
		since, err := policy.Check(c, s.Caller, c.TableByID(p.Table), p.Schema, part.Of(s.Text))
		if err == nil && since != feature.None {
			err = s.Writer.Require(ctx, since, "this subquery or function in a policy")
		}
		if err != nil {
			return nil, s.Locate(s.Inner(err, part.Of(s.Text)))
		}
	}
	row, err := p.Row()
	if err != nil {
		return nil, err
	}
	m, err := c.TableByID(catalog.SystemPolicies).RowMutation(op, row)
	return []mutation.Mutation{m}, err
}

func dropPolicyRow(c *catalog.Catalog, p *rights.Policy) ([]mutation.Mutation, error) {
	m, err := c.TableByID(catalog.SystemPolicies).
		KeyMutation(mutation.Remove, []datum.Value{datum.IntOf(datum.BigInt, int64(p.Table)), datum.TextOf(p.Name)})
	return []mutation.Mutation{m}, err
}

// condition returns the text to store for a condition of a policy.
func (s *Definer) condition(part parse.Part) string {
	if s.Translated && !part.Empty() {
		return policy.Translated + part.Of(s.Text)
	}
	return part.Of(s.Text)
}
