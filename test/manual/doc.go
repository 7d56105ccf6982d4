// Package manual tests README.md and docs. It runs the examples of every page against a server,
// compares their output with the page, follows the links, and checks that the settings, metrics and
// system tables named in the text exist.
//
// Each page runs from top to bottom on an empty server. The language of a code block determines how
// it is tested:
//
//	sh         runs in bash; curl -N and kalam subscribe keep running during the following blocks,
//	           and kalam serve starts a server for the rest of the section
//	text, json is the output of the previous block, or the next output of the running command;
//	           a block that starts with "$ " is a terminal session, whose input follows the prompts
//	sql        runs over HTTP; a comment "-- => 1, a" gives a result row or the error
//	ws         is a WebSocket exchange: > from the client, < from the server
//	toml       is loaded as a configuration
//	properties configures the authentication of a Kafka client
//	js         runs in Node
//	python     runs in Python; make python installs the requirements
//	go         must be an excerpt of a compiled test or example
//	mermaid    is a diagram and is not run
//	syntax     is the synopsis of a statement and is not run
//
// In expected output, "..." matches any text, and positions, times and IDs may differ.
//
// A block that needs its own environment has a comment above it. With <!-- run by TestX -->, that
// test reads the block through package page. <!-- not run: why. TestX ... --> names the test that
// covers the same behavior. A block that no test runs or covers is an error.
package manual
