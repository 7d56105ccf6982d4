// Package objstore stores data files as immutable objects named by slash-separated paths. Dir
// stores them in a directory.
package objstore
