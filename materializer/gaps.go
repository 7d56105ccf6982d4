package materializer

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/internal/statekey"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
)

// GapRow returns the row of system.cluster that notes a restore of a group, in whose partition it
// lies. It is written once, by the restore itself, before anybody reads.
func GapRow(group log.GroupID, g log.Gap) []datum.Value {
	at := func(i log.Index) string { return log.PositionOf(log.Part{Group: group, Index: i}).String() }
	return []datum.Value{datum.TextOf(catalog.RestoredProperty + at(g.To)), datum.TextOf(at(g.After))}
}

// Gaps implements log.Fold.
func (m *groupState) Gaps() ([]log.Gap, error) {
	var gaps []log.Gap
	t := m.Catalog().TableByID(catalog.SystemCluster)
	for e, err := range m.backend.Scan(statekey.Rows(catalog.SystemCluster, m.home(catalog.SystemCluster).ID), storage.Range{}) {
		if err != nil {
			return nil, fmt.Errorf("read system.cluster: %w", err)
		}
		row, err := keyedRow(t, e.Key, e.Value)
		if err == nil {
			gaps, err = appendGap(gaps, m.id, row.Row)
		}
		if err != nil {
			return nil, err
		}
	}
	return gaps, nil
}

// GapsOf returns the restores of a group that v knows of, the first one first.
func GapsOf(v *View, group log.GroupID) ([]log.Gap, error) {
	var gaps []log.Gap
	for row, err := range v.Scan(v.Catalog().TableByID(catalog.SystemCluster), log.PartitionID(group-1), storage.Range{}) {
		if err == nil {
			gaps, err = appendGap(gaps, group, row.Row)
		}
		if err != nil {
			return nil, err
		}
	}
	slices.SortFunc(gaps, func(a, b log.Gap) int { return cmp.Compare(a.To, b.To) })
	return gaps, nil
}

// RestoredAt returns the time of the last restore or recovery in microseconds, or 0 if there was
// none.
func (v *View) RestoredAt() (at int64, _ error) {
	for row, err := range v.Scan(v.Catalog().TableByID(catalog.SystemCluster), 0, storage.Range{}) {
		if err != nil {
			return 0, err
		}
		if strings.HasPrefix(row.Row.Column(0).Str(), catalog.RestoredProperty) {
			at = max(at, row.Timestamp)
		}
	}
	return at, nil
}

// appendGap appends the restore of the group that a row of system.cluster notes, if it notes one.
func appendGap(gaps []log.Gap, group log.GroupID, row row.Row) ([]log.Gap, error) {
	to, ok := strings.CutPrefix(row.Column(0).Str(), catalog.RestoredProperty)
	if !ok {
		return gaps, nil
	}
	a, err := log.ParsePosition(row.Column(1).Str())
	if err != nil {
		return nil, fmt.Errorf("restore noted in system.cluster: %w", err)
	}
	b, err := log.ParsePosition(to)
	if err != nil {
		return nil, fmt.Errorf("restore noted in system.cluster: %w", err)
	}
	return append(gaps, log.Gap{After: a.Part(group).Index, To: b.Part(group).Index}), nil
}

// errRestoring is what readers of the state get while a snapshot replaces it.
func errRestoring() error {
	return problem.New(problem.Overloaded, "this node is installing a snapshot from another node and has no state until then").
		WithHint("ask another node, or this one again in a moment")
}

// setRestoring keeps readers away from the state, or lets them in again.
func (m *groupState) setRestoring(restoring bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.restoring = restoring
}
