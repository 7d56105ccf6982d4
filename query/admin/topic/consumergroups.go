package topic

import (
	"cmp"
	"context"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/query/admin/broker"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/describe"
	"kalamlog.dev/kalam/query/parse"
)

// ShowGroups runs SHOW CONSUMER GROUPS.
func (e *Engine) ShowGroups(ctx context.Context, st call.Statement) (result.Table, error) {
	b, err := e.broker()
	if err != nil {
		return result.Table{}, err
	}
	groups, err := b.Groups(identity.NewContext(ctx, st.Caller))
	return describe.ConsumerGroups(groups), err
}

// ResetOffsets runs ALTER CONSUMER GROUP, and returns the new offsets.
func (e *Engine) ResetOffsets(ctx context.Context, st call.Statement, x parse.ResetOffsets) (result.Table, error) {
	b, err := e.broker()
	if err != nil {
		return result.Table{}, err
	}
	r, err := bindReset(st, x)
	if err != nil {
		return result.Table{}, err
	}
	offsets, err := b.ResetOffsets(identity.NewContext(ctx, st.Caller), r)
	return describe.Offsets(offsets), err
}

func bindReset(st call.Statement, x parse.ResetOffsets) (broker.Reset, error) {
	r, kind := broker.Reset{To: broker.Target(x.To)}, datum.BigInt
	if r.To == broker.ToTimestamp {
		kind = datum.TimestampTZ
	}
	group, groupErr := argument(st, x.Group, datum.Text)
	topic, topicErr := argument(st, x.Topic, datum.Text)
	partition, partitionErr := argument(st, x.Partition, datum.Integer)
	value, valueErr := argument(st, x.Value, kind)
	if err := cmp.Or(groupErr, topicErr, partitionErr, valueErr); err != nil {
		return r, err
	}
	r.Group, r.Topic = group.Str(), topic.Str()
	if x.Partition != nil {
		r.Partition = new(int32(partition.Int()))
	}
	if x.Value != nil {
		r.Value = value.Int()
	}
	return r, nil
}

// argument converts a constant or parameter to kind. The result is NULL only if n is nil.
func argument(st call.Statement, n expr.Node, kind datum.Kind) (v datum.Value, err error) {
	if n == nil {
		return v, nil
	}
	if v, err = st.Constant(n); err != nil {
		return v, err
	}
	if v.IsNull() {
		return v, problem.New(problem.InvalidValue, "a parameter of this statement cannot be NULL")
	}
	return datum.CastInput(v, datum.Type{Kind: kind})
}
