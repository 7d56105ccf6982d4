package schemaregistry

import (
	"encoding/json"

	"github.com/google/uuid"
	"github.com/labstack/echo/v4"

	"kalamlog.dev/kalam/api/schemaregistry/schema"
)

// described is a schema, or a version of a subject, as clients read it. Avro is not named: its
// clients are older than the other types.
type described struct {
	Subject    string          `json:"subject,omitempty"`
	Version    int32           `json:"version,omitempty"`
	ID         int32           `json:"id,omitempty"`
	GUID       string          `json:"guid,omitempty"`
	SchemaType schema.Type     `json:"schemaType,omitempty"`
	References []Reference     `json:"references,omitempty"`
	Metadata   json.RawMessage `json:"metadata,omitempty"`
	RuleSet    json.RawMessage `json:"ruleSet,omitempty"`
	Schema     string          `json:"schema,omitempty"`
	Timestamp  int64           `json:"ts,omitempty"` // milliseconds
	Deleted    bool            `json:"deleted,omitempty"`
	MaxID      int32           `json:"maxId,omitempty"`
}

// describe returns what a client is told of an entry.
func (p *registryView) describe(c echo.Context, e *entry) (d described, err error) {
	d = described{References: e.references, Schema: e.text}
	if e.kind != schema.Avro {
		d.SchemaType = e.kind
	}
	if len(e.contract) > 0 {
		var more contract
		if err := json.Unmarshal(e.contract, &more); err != nil {
			return d, err
		}
		d.Metadata, d.RuleSet = more.Metadata, more.RuleSet
	}
	if takesMore(c) {
		d.GUID = e.guid()
	}
	if e.kind == schema.Protobuf && c.QueryParam("format") == "serialized" {
		s, err := p.compiled(e)
		if err != nil {
			return d, err
		}
		d.Schema, err = s.Serialized()
		return d, err
	}
	return d, nil
}

// takesMore reports whether a client ignores members that it does not know. Older ones fail.
func takesMore(c echo.Context) bool {
	return c.Request().Header.Get("Confluent-Accept-Unknown-Properties") == "true"
}

// guid returns the id of a schema that is the same in every registry.
func (e *entry) guid() string {
	u := []byte(e.digest[:16])
	u[6], u[8] = u[6]&0x0f|0x80, u[8]&0x3f|0x80
	return uuid.UUID(u).String()
}

// describeVersion returns what a client is told of a version, under the name that it has asked for.
func (p *registryView) describeVersion(c echo.Context, subject string, v *version) (described, error) {
	d, err := p.describe(c, p.entries[v.schema])
	d.Subject, d.Version, d.ID = subject, v.number, v.schema
	if takesMore(c) {
		d.Timestamp, d.Deleted = v.created/1000, v.deleted
	}
	return d, err
}
