package syntax

import (
	_ "embed" // for the names of conditions
	"slices"
	"strings"
	"sync"
)

//go:embed conditions.txt
var conditionList string

var conditions = sync.OnceValue(func() map[string][]string {
	all := map[string][]string{}
	for pair := range slices.Chunk(strings.Fields(conditionList), 2) {
		all[pair[1]] = append(all[pair[1]], pair[0])
	}
	return all
})

// StatesOf returns the SQLSTATEs of a condition, which may be one itself.
func StatesOf(condition string) []string {
	if len(condition) == 5 && strings.Trim(condition, "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZ") == "" {
		return []string{condition}
	}
	return conditions()[condition]
}
