// Package schemaregistry implements a schema registry that is compatible with Confluent's clients.
// It stores schemas, subject versions and subject settings in system tables, which are written
// through the log, and it generates the schemas of tables automatically. It also decodes the
// payloads of producers and encodes rows for consumers in the registered formats. DESIGN.md
// explains the design.
package schemaregistry
