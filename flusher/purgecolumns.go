package flusher

import (
	"bytes"
	"cmp"
	"context"
	"slices"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
)

// outdatedSchemas returns the schema versions of t that have a column which was dropped or converted.
func outdatedSchemas(t *catalog.Table) map[uint32]bool {
	versions := map[uint32]bool{}
	for _, s := range t.Versions {
		if slices.ContainsFunc(s.Columns, func(c row.Column) bool { return t.Schema().ColumnByID(c.ID) < 0 }) {
			versions[s.Version] = true
		}
	}
	return versions
}

// reencodeRows removes the values of dropped columns from the current rows. It must precede the cut of
// the log, because a change copies the stored row to the log.
func (p *purge) reencodeRows(ctx context.Context, v *materializer.View, t *catalog.Table) error {
	outdated := outdatedSchemas(t)
	if len(outdated) == 0 || v.FeatureVersion() < feature.Safeguards {
		return nil
	}
	w := &purgeWriter{purge: p}
	for part := range log.PartitionID(t.Partitions) {
		for r, err := range v.Scan(t, part, storage.Range{}) {
			if err = cmp.Or(err, ctx.Err()); err != nil {
				return err
			}
			version, err := row.SchemaVersion(r.Raw)
			if err == nil && outdated[version] {
				err = w.add(ctx, mutation.Mutation{
					Op: mutation.Reencode, Partition: log.Partition{Table: t.ID, ID: part}, Schema: t.Schema().Version,
					Key: bytes.Clone(r.Key), Version: mutation.AnyVersion,
				}, len(r.Raw))
			}
			if err != nil {
				return err
			}
		}
	}
	return w.send(ctx)
}
