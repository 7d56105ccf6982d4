// Package define executes the statements that change the catalog. It defines schemas, tables, indexes,
// sequences, types, topics and storages itself, and connects the packages for other objects: derived
// (materialized views and queues), plainview and security. All of them commit through package proposal.
package define
