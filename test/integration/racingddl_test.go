package integration

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	"kalamlog.dev/kalam/internal/testkit/suite"
)

func TestIfNotExistsOnSeveralNodesAtOnce(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	nodes := newClockedCluster(t)
	openAll(t, nodes, 0, 0, 0)
	for round := range 5 {
		var all sync.WaitGroup
		for _, n := range nodes {
			all.Go(func() {
				sql := fmt.Sprintf(`CREATE SCHEMA IF NOT EXISTS s%d; CREATE TABLE IF NOT EXISTS s%[1]d.t (id BIGINT PRIMARY KEY);
					DROP TABLE IF EXISTS s%[2]d.t`, round, (round+4)%5)
				if reply := n.statement(sql); strings.Contains(reply, `"error"`) {
					t.Error(reply)
				}
			})
		}
		all.Wait()
	}
}
