// Package shell implements `kalam sql`. It runs statements from a terminal or a script and prints
// their results.
//
// Input is sent to the server unchanged, with one request for each entry at the prompt, each -c,
// and each part of a script between two backslash commands. The package scans SQL only to find the
// end of a statement, highlight syntax and complete names. The server decides whether a statement
// is valid.
package shell
