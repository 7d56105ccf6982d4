// Package describe exposes metadata. It implements SHOW and DESCRIBE, and computes the tables of
// the system and information_schema schemas.
package describe
