package main

import (
	"fmt"
	"os"
	"strings"
)

func cpuModel() string {
	raw, err := os.ReadFile("/proc/cpuinfo")
	if err != nil {
		return "unknown processor"
	}
	for line := range strings.Lines(string(raw)) {
		if name, value, ok := strings.Cut(line, ":"); ok && strings.TrimSpace(name) == "model name" {
			return strings.TrimSpace(value)
		}
	}
	return "unknown processor"
}

// noisyPercent is the steal time at which a measurement is marked as unreliable.
const noisyPercent = 10

// processorTicks counts the time that all processors have worked, and waited for the hypervisor.
type processorTicks struct{ busy, stolen int }

// readProcessorTicks returns zeros if the kernel does not report the times.
func readProcessorTicks() processorTicks {
	raw, _ := os.ReadFile("/proc/stat")
	var user, nice, system, idle, wait, irq, softIRQ, stolen int
	_, _ = fmt.Sscanf(string(raw), "cpu %d %d %d %d %d %d %d %d", &user, &nice, &system, &idle, &wait, &irq, &softIRQ, &stolen)
	return processorTicks{user + nice + system + irq + softIRQ, stolen}
}

// stolenSince returns a percentage of the requested time.
func (t processorTicks) stolenSince(before processorTicks) int {
	stolen := t.stolen - before.stolen
	return 100 * stolen / max(1, t.busy-before.busy+stolen)
}
