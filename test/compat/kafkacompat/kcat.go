package main

import (
	"fmt"
	"strings"
)

// kcatRecord makes kcat print a record as the other clients do.
const kcatRecord = `record %p %o %T "%k" "%s" %h\n`

// kcat returns the command line of kcat for a task.
func kcat(task, servers, topic string, settings []string) []string {
	set := map[string]string{}
	for _, s := range settings {
		name, value, _ := strings.Cut(s, "=")
		set[name] = value
	}
	args := []string{"kcat", "-u", "-b", servers}
	switch task {
	case "produce":
		return kcatProduce(append(args, "-P", "-t", topic), set)
	case "consume":
		args = append(args, "-C", "-t", topic, "-c", set["count"], "-f", kcatRecord)
		if set["isolation"] == "" {
			args = append(args, "-X", "isolation.level=read_uncommitted")
		}
		return args
	case "group":
		if set["protocol"] != "" || set["commit"] != "" {
			return nil
		}
		return append(args, "-X", "auto.offset.reset=earliest", "-f", kcatRecord, "-G", set["group"], topic)
	case "lookup":
		return append(args, "-Q", "-t", topic+":0:"+set["time"])
	}
	return nil
}

// kcatProduce returns a shell command that feeds the records to kcat, one per line.
func kcatProduce(args []string, set map[string]string) []string {
	if set["codec"] != "" {
		args = append(args, "-z", set["codec"])
	}
	if set["acks"] != "" {
		args = append(args, "-X", "acks="+set["acks"])
	}
	if set["idempotent"] != "" {
		args = append(args, "-X", "enable.idempotence=true")
	}
	return append([]string{"sh", "-c", fmt.Sprintf(`for i in $(seq 0 %d); do echo "key-$i:value-$i-%s"; done | "$@" -K : -H n=kcat`, records-1, padding), "kcat"}, args...)
}
