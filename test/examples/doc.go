// Package examples tests the applications in the top-level folder examples, and docs/start/tutorial.md,
// in Chromium. The scenarios are in the files *.test.js.
package examples
