package schemaregistry

import (
	"encoding/json"
	"slices"

	"kalamlog.dev/kalam/api/schemaregistry/schema"
	"kalamlog.dev/kalam/internal/problem"
)

// definition is a schema as a client sends it.
type definition struct {
	Schema     string          `json:"schema"`
	SchemaType string          `json:"schemaType"`
	References []Reference     `json:"references"`
	Metadata   json.RawMessage `json:"metadata"`
	RuleSet    json.RawMessage `json:"ruleSet"`

	// of imports
	ID      int32 `json:"id"`
	Version int32 `json:"version"`

	normalize bool // the request asks for normalization
}

// candidate is a parsed definition.
type candidate struct {
	schema    *schema.Schema
	entry     *entry // as it would be stored; its id is the one to import, or 0
	normalize bool
}

// takes reports whether the candidate may have an id.
func (c *candidate) takes(id int32) bool { return c.entry.id == 0 || c.entry.id == id }

// contract is what a schema has besides: the clients apply it, the registry keeps it.
type contract struct {
	Metadata json.RawMessage `json:"metadata,omitempty"`
	RuleSet  json.RawMessage `json:"ruleSet,omitempty"`
}

// maxImports bounds how many schemas one can refer to, those that they refer to included.
const maxImports = 1000

// parse compiles a definition that was sent for a subject.
func (p *registryView) parse(subject string, d *definition) (*candidate, error) {
	kind, err := schema.ParseType(d.SchemaType)
	if err != nil {
		return nil, refuse(codeInvalidSchema, "%s", problem.As(err).Message)
	}
	e := &entry{id: max(d.ID, 0), kind: kind, references: p.pinned(d.References)}
	c := &candidate{entry: e, normalize: d.normalize || p.normalizes(subject)}
	if c.normalize {
		e.references = sortedReferences(e.references)
	}
	imports, err := p.imports(e.references)
	if err != nil {
		return nil, err
	}
	if c.schema, err = schema.Parse(kind, d.Schema, imports); err != nil {
		return nil, invalidSchema(err)
	}
	if more := (contract{present(d.Metadata), present(d.RuleSet)}); more.Metadata != nil || more.RuleSet != nil {
		if e.contract, err = json.Marshal(more); err != nil {
			return nil, refuse(codeInvalidSchema, "Invalid metadata or rules: %s", err)
		}
	}
	e.setText(c.schema.Text, c.schema.Identity)
	return c, nil
}

// setText completes a new entry.
func (e *entry) setText(text, identity string) {
	e.text, e.digest = text, digestOf(identity, e)
	e.key = e.digest
}

// prepare validates a candidate that is about to become a new version, and replaces the text of a
// Protobuf schema with its normal form if that is wanted.
func (c *candidate) prepare() error {
	if err := c.schema.Validate(); err != nil {
		return invalidSchema(err)
	}
	if !c.normalize || c.entry.kind != schema.Protobuf {
		return nil
	}
	sorted, err := c.schema.Sorted()
	if err != nil {
		return invalidSchema(err)
	}
	c.entry.setText(sorted.Text, sorted.Identity)
	return nil
}

func invalidSchema(err error) *Error {
	return refuse(codeInvalidSchema, "Invalid schema: %s", problem.As(err).Message)
}

// present returns nil for what is null.
func present(raw json.RawMessage) json.RawMessage {
	if string(raw) == "null" {
		return nil
	}
	return raw
}

// pinned returns references with "latest" replaced by the version that it stands for now, so that
// later versions do not change the meaning of a schema.
func (p *registryView) pinned(references []Reference) []Reference {
	references = slices.Clone(references)
	for i, ref := range references {
		if ref.Version != latest {
			continue
		}
		if all := p.active(ref.Subject); len(all) > 0 {
			references[i].Version = all[len(all)-1].number
		}
	}
	return references
}

// pinStored resolves the references to "latest" that earlier releases stored. The next change stores
// the result.
func (p *registryView) pinStored() {
	for _, e := range p.entries {
		for i, ref := range e.references {
			if ref.Version != latest {
				continue
			}
			if v := p.latestAt(ref.Subject, e.created); v != nil {
				e.references[i].Version, e.floating = v.number, true
			}
		}
	}
}

// latestAt returns the version that was the latest at a time. If that one is deleted, it returns the
// nearest one that is not, and if there is none, the newest deleted one or nil.
func (p *registryView) latestAt(subject string, at int64) (found *version) {
	for _, v := range p.subjects[subject] {
		if found == nil || found.deleted || !v.deleted && v.created <= at {
			found = v
		}
	}
	return found
}

// imports returns what the references name, with what that refers to before it.
func (p *registryView) imports(references []Reference) ([]schema.Import, error) {
	var all []schema.Import
	seen := map[string]bool{}
	var add func([]Reference) error
	add = func(references []Reference) error {
		for _, ref := range references {
			if seen[ref.Name] {
				continue
			}
			seen[ref.Name] = true
			if len(seen) > maxImports {
				return refuse(codeInvalidSchema, "the schema refers to more than %d others", maxImports)
			}
			e, err := p.referred(ref)
			if err != nil {
				return err
			}
			if err := add(e.references); err != nil {
				return err
			}
			all = append(all, schema.Import{Name: ref.Name, Text: e.text})
		}
		return nil
	}
	return all, add(references)
}

func (p *registryView) referred(ref Reference) (*entry, error) {
	v := p.version(ref.Subject, ref.Version)
	if v == nil {
		return nil, noReference(ref)
	}
	return p.entries[v.schema], nil
}

func noReference(ref Reference) *Error {
	return refuse(codeInvalidSchema, "No schema reference found for subject '%s' and version %d", ref.Subject, ref.Version)
}

// compiled returns the schema of an entry, ready for use.
func (p *registryView) compiled(e *entry) (*schema.Schema, error) {
	imports, err := p.imports(e.references)
	if err != nil {
		return nil, err
	}
	return schema.Parse(e.kind, e.text, imports)
}
