// Package follow tests that a subscription neither harms its source nor differs from it.
//
// The tester runs the binary in KALAM_BINARY against Debian's PostgreSQL and the one whose programs
// are in the directory NEWER_POSTGRES, each with and without the event trigger. A run consists of
// KALAM_COUNT rounds. In a round, random migrations and writes run concurrently, and one side is
// killed. The round ends at a quiet point, where a subscription that reports running with lag 0
// must equal its source. Meanwhile, a monitor attributes the source's lock waits to their causes.
//
// KALAM_SEED determines the statements, but not their timing relative to each other and to the
// kills. The flag -migrations restricts the kinds of migrations, and -kills=false omits the kills.
package follow
