package matview

import (
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/dataflow"
)

// FollowsHorizon reports whether the watermark of reader may have to wait for that of its source t.
func FollowsHorizon(reader *catalog.Generation, t *catalog.Table) bool {
	return reader.Lateness > 0 && t.IsMaterialized() && t.Derived.Active != nil && t.Derived.Active.Lateness > 0
}

// horizons returns dataflow.Transaction.Horizons.
func (u *update) horizons() (all []dataflow.Horizon, _ error) {
	if u.generation.Lateness == 0 {
		return nil, nil
	}
	interleaved := u.generation.Interleaved || u.feature.step.Produced()
	for i := range u.generation.inputs {
		h, err := u.horizon(i)
		if err != nil {
			return nil, err
		}
		if h == dataflow.NoHorizon && interleaved {
			h = dataflow.Interleaved
		}
		if h == dataflow.NoHorizon {
			continue
		}
		if all == nil {
			all = make([]dataflow.Horizon, len(u.generation.inputs))
		}
		all[i] = h
	}
	return all, nil
}

// horizon returns the horizon of source i. A direct one has already been updated for this batch.
func (u *update) horizon(i int) (dataflow.Horizon, error) {
	in := &u.generation.inputs[i]
	if !in.Direct || !FollowsHorizon(u.generation.Generation, in.Table) {
		return u.status.Cursors[i].Horizon, nil
	}
	source, err := u.feature.prepare(in.Table)
	if err != nil {
		return dataflow.NoHorizon, err
	}
	active := source.generations[0]
	s, err := ReadStatus(u.feature.step.Ordered(active.state))
	return active.program.Horizon(&s.Progress), err
}
