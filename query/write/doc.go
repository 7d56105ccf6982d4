// Package write executes the statements that change rows. Each statement is one batch that is
// applied atomically, unless the request allows it to run in several steps.
package write
