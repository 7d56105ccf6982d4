package define

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/storage"
)

// subjectAliases returns the other names that the schema registry accepts for the subjects of t.
// They hide the versions that were stored under them before t had its name.
func subjectAliases(t *catalog.Table) []string {
	topics := []string{t.QualifiedName() + ".avro"}
	if t.Namespace == catalog.DefaultNamespace || t.Namespace == catalog.TopicNamespace {
		topics = append(topics, t.Name, t.Name+".avro", t.Name+".protobuf", t.Name+".jsonschema")
	}
	var aliases []string
	for _, topic := range topics {
		aliases = append(aliases, topic+"-value", topic+"-key")
	}
	return aliases
}

// checkSubjects refuses the name of a new or renamed table if it would hide a version that a schema
// in the registry refers to. Clients would resolve that reference to the table's schema.
func (s *statement) checkSubjects(ctx context.Context, t *catalog.Table) error {
	if s.Log.End(log.Partition{Table: catalog.SystemSchemas}) == 0 {
		return nil
	}
	if _, err := s.Log.Barrier(ctx); err != nil { // another node may have acknowledged a reference
		return err
	}
	v, err := s.Materializer.View()
	if err != nil {
		return err
	}
	defer v.Close()
	aliases := subjectAliases(t)
	for row, err := range v.Scan(v.Catalog().TableByID(catalog.SystemSchemas), 0, storage.Range{}) {
		if err != nil {
			return err
		}
		id, imports := row.Row.Column(0).Int(), row.Row.Column(3)
		if imports.IsNull() {
			continue
		}
		var references []struct {
			Subject string `json:"subject"`
		}
		if err := json.Unmarshal([]byte(imports.Str()), &references); err != nil {
			return fmt.Errorf("references of schema %d: %w", id, err)
		}
		for _, ref := range references {
			if slices.Contains(aliases, ref.Subject) {
				return hiddenSubject(t, ref.Subject, id)
			}
		}
	}
	return nil
}

func hiddenSubject(t *catalog.Table, subject string, referrer int64) error {
	return problem.New(problem.DependentObjects,
		"table %s would hide the subject %q of the schema registry, which the schema with id %d refers to",
		t.QualifiedName(), subject, referrer).
		WithHint("choose another name or, if no record needs that schema, permanently delete its versions: "+
			"GET /schema-registry/schemas/ids/%d/versions?deleted=true lists them", referrer)
}
