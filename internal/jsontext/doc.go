// Package jsontext scans JSON from clients without decoding it, and reports errors in terms that
// the author of the JSON can understand.
package jsontext
