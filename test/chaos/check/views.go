package check

import "kalamlog.dev/kalam/test/chaos/history"

// Views checks that every read of a view sums to zero, that a fresh read has both entries of each
// acknowledged transfer, and that the views finally equal their queries.
func Views(ops []history.Op, views []history.View) []Violation {
	var f findings
	transfers := acknowledged(ops, history.Transfer)
	for _, op := range acknowledged(ops, history.Audit) {
		if op.Value != "0" {
			f.add("view atomicity", "%s: the balances do not sum to zero", name(op))
		}
		want := 0
		for _, t := range transfers {
			if t.Return < op.Invoke {
				want += 2
			}
		}
		if op.Fresh && op.Count < want {
			f.add("view freshness", "%s has %d entries after %d were acknowledged", name(op), op.Count, want)
		}
	}
	for _, v := range views {
		if v.Rows != v.Selected {
			f.add("view matches query", "%s at node %d has %s, but its query returns %s", v.Name, v.Node, v.Rows, v.Selected)
		}
	}
	return f.done()
}

// Jobs checks that every job has one result, and that the results of a stream are in the order of
// its jobs. tasks are those of one node, in the order of their versions.
func Jobs(ops []history.Op, node int, tasks []history.Task) []Violation {
	var f findings
	created, results := map[string]int{}, map[string]int{} // by job; created counts from 1
	previous := map[string]string{}                        // by stream
	for i, t := range tasks {
		if !t.Done {
			created[t.Job] = i + 1
			continue
		}
		if created[t.Job] < created[previous[t.Stream]] {
			f.add("job order", "node %d: job %s of stream %s was done after job %s", node, t.Job, t.Stream, previous[t.Stream])
		}
		previous[t.Stream] = t.Job
		results[t.Job]++
	}
	for _, t := range tasks {
		if t.Done && created[t.Job] == 0 {
			f.add("exactly-once jobs", "node %d: job %s was done but never created", node, t.Job)
		} else if !t.Done && results[t.Job] != 1 {
			f.add("exactly-once jobs", "node %d: job %s was done %d times", node, t.Job, results[t.Job])
		}
	}
	for _, op := range acknowledged(ops, history.Enqueue) {
		if created[op.Value] == 0 {
			f.add("durability", "node %d lacks %s", node, name(op))
		}
	}
	for _, op := range acknowledged(ops, history.Complete) {
		if results[op.Value]--; results[op.Value] < 0 {
			f.add("durability", "node %d lacks %s", node, name(op))
		}
	}
	return f.done()
}

func acknowledged(ops []history.Op, kind history.Kind) (found []*history.Op) {
	for i := range ops {
		if ops[i].Kind == kind && ops[i].Outcome == history.OK {
			found = append(found, &ops[i])
		}
	}
	return found
}
