package schemaregistry

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"

	"kalamlog.dev/kalam/api/schemaregistry/schema"
)

// digestOf returns a digest that is equal for equal schemas, which share an id.
func digestOf(identity string, e *entry) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%s\x00%s\x00%v\x00%s", e.kind, identity, e.references, e.contract))
	return string(sum[:])
}

// index computes the keys of the entries, or takes them from an earlier view, which may be nil.
// The stored digest is the key only for Protobuf: earlier releases computed the others differently.
func (p *registryView) index(earlier *registryView) {
	for _, e := range p.entries {
		if earlier != nil && earlier.entries[e.id] != nil && !e.floating {
			e.key = earlier.entries[e.id].key
		} else if identity, ok := schema.IdentityOf(e.kind, e.text); ok {
			e.key = digestOf(identity, e)
		} else {
			e.key = e.digest
		}
		p.equal[e.key] = append(p.equal[e.key], e)
	}
}

// equalTo returns the entries that are equal to wanted. There are several if they were imported, or
// if an earlier release distinguished their spellings. Those with the same text come first, so that
// each spelling keeps its id.
func (p *registryView) equalTo(wanted *entry) []*entry {
	rank := func(e *entry) int {
		if e.text == wanted.text {
			return 0
		}
		return 1
	}
	return slices.SortedFunc(slices.Values(p.equal[wanted.key]), func(a, b *entry) int {
		return cmp.Or(rank(a)-rank(b), cmp.Compare(a.id, b.id))
	})
}

// lookup returns the version of a subject that has a schema, or the error that says what is missing.
func (p *registryView) lookup(s subject, d *definition, deleted bool) (*version, error) {
	if _, err := p.wanted(s, latest, deleted); err != nil {
		return nil, err
	}
	c, err := p.parse(s.name, d)
	if err != nil {
		return nil, err
	}
	c.entry.id = 0 // only an import chooses its id
	v, err := p.match(s.name, c, deleted)
	if err != nil || v != nil {
		return v, err
	}
	for _, v := range slices.Backward(p.subjects[s.name]) {
		e := p.entries[v.schema]
		if (deleted || !v.deleted) && e.text == c.schema.TextWithoutOptions() && c.mayBeEquivalent(e) {
			return v, nil
		}
	}
	if err := c.schema.Validate(); err != nil { // not earlier, because older releases have stored such schemas
		return nil, invalidSchema(err)
	}
	return nil, noSchema()
}

// match returns the version of a subject that has a schema, or nil.
func (p *registryView) match(subject string, c *candidate, deleted bool) (*version, error) {
	for _, e := range p.equalTo(c.entry) {
		if v := p.find(subject, e.id, deleted); v != nil && c.takes(e.id) {
			return v, nil
		}
	}
	var wanted string
	for _, v := range slices.Backward(p.subjects[subject]) {
		e := p.entries[v.schema]
		if v.deleted && !deleted || !c.takes(e.id) || !c.mayBeEquivalent(e) {
			continue
		}
		stored, err := p.compiled(e)
		if err != nil {
			continue // a schema that it refers to was permanently deleted
		}
		if wanted == "" {
			if wanted, err = c.formOf(c.schema); err != nil {
				return nil, err
			}
		}
		if text, err := c.formOf(stored); err != nil {
			return nil, err
		} else if text == wanted {
			return v, nil
		}
	}
	return nil, nil
}

// formOf returns the text by which the candidate is compared with a schema.
func (c *candidate) formOf(s *schema.Schema) (string, error) {
	if s.Type == schema.Protobuf && !c.normalize {
		return s.Identity, nil
	}
	return s.Normalized()
}

// mayBeEquivalent reports whether an entry with another key matches if their forms are equal.
func (c *candidate) mayBeEquivalent(e *entry) bool {
	if e.kind != c.entry.kind || !slices.Equal(e.contract, c.entry.contract) {
		return false
	}
	if c.normalize && e.kind == schema.Avro && len(c.entry.references) == 0 {
		return len(e.references) > 0 // the client may have inlined them
	}
	if c.normalize {
		return slices.Equal(sortedReferences(e.references), c.entry.references)
	}
	// An earlier release may have computed the digest of a Protobuf schema differently.
	return e.kind == schema.Protobuf && slices.Equal(e.references, c.entry.references)
}

func sortedReferences(references []Reference) []Reference {
	return slices.Compact(slices.SortedFunc(slices.Values(references), func(a, b Reference) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Subject, b.Subject), cmp.Compare(a.Version, b.Version))
	}))
}
