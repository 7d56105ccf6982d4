package materializer

import (
	"context"
	"errors"
	"fmt"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/apply"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/internal/statekey"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
)

// FeatureProperty is the row of system.cluster that holds the cluster's feature version. Without
// it the version is feature.Base.
const FeatureProperty = "feature_version"

// Require returns nil if the cluster has feature version v, and otherwise a refusal that names the
// nodes that lack it. Call it before proposing anything that was added with v. what is the subject
// of the message, such as "CREATE QUEUE".
func (w *Writer) Require(ctx context.Context, v feature.Version, what string) error {
	return w.features.Require(ctx, v, what)
}

// Has reports whether the cluster is known to have feature version v. Unlike Require, it never waits.
func (w *Writer) Has(v feature.Version) bool { return w.features.Active() >= v }

// FeatureVersion returns a feature version that suffices to read everything in the view.
func (v *View) FeatureVersion() feature.Version { return v.groups[0].state.all.features.Active() }

// versionFeature follows the cluster's feature version.
type versionFeature struct {
	apply.Base
	state *feature.State
}

func isClusterTable(t *catalog.Table) bool { return t.ID == catalog.SystemCluster }

// Check implements apply.Feature. It activates the feature version that a change of system.cluster
// sets. It rejects a lower version, and stops the node at a version that it does not support.
func (f *versionFeature) Check(t *catalog.Table, c *row.Change) (*problem.Error, error) {
	before, err := featureVersionOf(t, c.Old)
	if err != nil {
		return nil, err
	}
	after, err := featureVersionOf(t, c.New)
	if err != nil {
		return nil, err
	}
	if after < before {
		return problem.New(problem.VersionConflict, "the cluster has feature version %d already", before), nil
	}
	return nil, f.state.Activate(after)
}

// loadFeatureVersion activates the version that the stored state has.
func (m *groupState) loadFeatureVersion() error {
	if m.id != 1 {
		return nil
	}
	key, err := row.EncodeKey(nil, []datum.Value{datum.TextOf(FeatureProperty)})
	if err != nil {
		return err
	}
	raw, err := m.backend.Value(statekey.Rows(catalog.SystemCluster, 0), key)
	if errors.Is(err, storage.ErrNotFound) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("read feature version: %w", err)
	}
	state, _, err := row.DecodeStored(raw)
	if err != nil {
		return fmt.Errorf("read feature version: %w", err)
	}
	v, err := featureVersionOf(m.Catalog().TableByID(catalog.SystemCluster), state.Raw)
	if err != nil {
		return err
	}
	return m.all.features.Activate(v)
}

// featureVersionOf returns the version in a row of system.cluster, or feature.None if raw is nil or
// another row.
func featureVersionOf(t *catalog.Table, raw []byte) (feature.Version, error) {
	if raw == nil {
		return feature.None, nil
	}
	row, err := t.DecodeRow(raw)
	if err != nil || row.Column(0).Str() != FeatureProperty {
		return feature.None, err
	}
	return feature.Parse(row.Column(1).Str())
}
