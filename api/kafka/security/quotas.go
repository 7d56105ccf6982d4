package security

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/format/size"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/query/session/profile"
)

// userEntity is the only type of entity that has quotas. A null name stands for the default user.
const userEntity = "user"

// DescribeClientQuotas lists the byte rates of the users that match all components of q.
func (s *Service) DescribeClientQuotas(ctx context.Context, q *kmsg.DescribeClientQuotasRequest) *kmsg.DescribeClientQuotasResponse {
	r := kmsg.NewPtrDescribeClientQuotasResponse()
	r.Entries = []kmsg.DescribeClientQuotasResponseEntry{}
	_ = s.o.Node.CatchUp(ctx) // a node that fails to do so reports what it enforces
	add := func(name *string, rates rights.ByteRates) {
		if rates == (rights.ByteRates{}) || !matchesUser(q, name) {
			return
		}
		r.Entries = append(r.Entries, kmsg.DescribeClientQuotasResponseEntry{
			Entity: []kmsg.DescribeClientQuotasResponseEntryEntity{{Type: userEntity, Name: name}},
			Values: slices.Concat(quotaValue(rights.ProducerByteRate, rates.Producer), quotaValue(rights.ConsumerByteRate, rates.Consumer)),
		})
	}
	c := s.o.Materializer.Catalog()
	add(nil, profile.DefaultRates(c))
	for _, role := range c.Rights().Roles() {
		add(&role.Name, role.Limits.ByteRates)
	}
	return r
}

func quotaValue(key string, rate size.Bytes) []kmsg.DescribeClientQuotasResponseEntryValue {
	if rate == 0 {
		return nil
	}
	return []kmsg.DescribeClientQuotasResponseEntryValue{{Key: key, Value: float64(rate)}}
}

func matchesUser(q *kmsg.DescribeClientQuotasRequest, name *string) bool {
	for _, c := range q.Components {
		exact := c.MatchType == kmsg.QuotasMatchTypeExact && name != nil && c.Match != nil && *c.Match == *name
		matches := exact || c.MatchType == kmsg.QuotasMatchTypeAny || c.MatchType == kmsg.QuotasMatchTypeDefault && name == nil
		if c.EntityType != userEntity || !matches {
			return false
		}
	}
	return len(q.Components) > 0 || !q.Strict
}

// AlterClientQuotas sets and removes byte rates. Each entry is atomic.
func (s *Service) AlterClientQuotas(ctx context.Context, q *kmsg.AlterClientQuotasRequest) *kmsg.AlterClientQuotasResponse {
	r := kmsg.NewPtrAlterClientQuotasResponse()
	_ = s.o.Node.CatchUp(ctx) // otherwise a new user may be unknown, which is reported
	for i := range q.Entries {
		var one kmsg.AlterClientQuotasResponseEntry
		for _, e := range q.Entries[i].Entity {
			one.Entity = append(one.Entity, kmsg.AlterClientQuotasResponseEntryEntity{Type: e.Type, Name: e.Name})
		}
		one.ErrorCode, one.ErrorMessage = s.alterQuotas(ctx, &q.Entries[i], q.ValidateOnly)
		r.Entries = append(r.Entries, one)
	}
	return r
}

func (s *Service) alterQuotas(ctx context.Context, e *kmsg.AlterClientQuotasRequestEntry, validateOnly bool) (errcode.Code, *string) {
	role, err := s.roleOfEntity(e.Entity)
	if err != nil {
		return s.refusalOfStatement(err)
	}
	options, err := rateOptions(e.Ops)
	if err == nil && len(options) > 0 && !validateOnly {
		err = s.o.SQL(ctx, "ALTER ROLE "+sqlquote.Ident(role)+" SET ("+strings.Join(options, ", ")+")")
	}
	return s.refusalOfStatement(err)
}

// roleOfEntity returns the role that has the quotas of an entity.
func (s *Service) roleOfEntity(entity []kmsg.AlterClientQuotasRequestEntryEntity) (string, error) {
	if len(entity) != 1 || entity[0].Type != userEntity {
		return "", problem.New(problem.Unsupported, "quotas apply only to a user or to the default user, not to client IDs or addresses")
	}
	if entity[0].Name == nil {
		return rights.Everybody, nil
	}
	_, err := s.o.Materializer.Catalog().FindRole(*entity[0].Name)
	if p := problem.As(err); p != nil && p.Code == problem.Forbidden { // the caller lacks no privilege
		err = problem.New(problem.Unsupported, "%s", p.Message)
	}
	return *entity[0].Name, err
}

// rateOptions returns ops as the options of a role.
func rateOptions(ops []kmsg.AlterClientQuotasRequestEntryOp) (options []string, _ error) {
	const maxRate = 1 << 62
	for i, op := range ops {
		switch {
		case op.Key != rights.ProducerByteRate && op.Key != rights.ConsumerByteRate:
			return nil, problem.New(problem.Unsupported, "the quota %q is not supported", op.Key).
				WithHint("use %s or %s", rights.ProducerByteRate, rights.ConsumerByteRate)
		case slices.ContainsFunc(ops[:i], func(o kmsg.AlterClientQuotasRequestEntryOp) bool { return o.Key == op.Key }):
			return nil, problem.New(problem.InvalidValue, "%s is changed twice", op.Key)
		case op.Remove:
			options = append(options, op.Key+" = '-1'")
		case op.Value < 1 || op.Value != math.Trunc(op.Value):
			return nil, problem.New(problem.InvalidValue, "%s must be a positive whole number", op.Key)
		default:
			options = append(options, fmt.Sprintf("%s = '%d'", op.Key, int64(min(op.Value, maxRate))))
		}
	}
	return options, nil
}
