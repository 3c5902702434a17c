package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strconv"
	"strings"
	"time"
)

// clockTick is the unit of the times in /proc.
const clockTick = 10 * time.Millisecond

// processCPU returns the processor time of some processes. It skips those that have exited: a child of PostgreSQL then
// counts for its parent, and the exit of a broker fails the whole system.
func processCPU(pids []int) (sum time.Duration, err error) {
	for _, pid := range pids {
		text, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		cpu, parseErr := parseStat(string(text))
		if err := errors.Join(err, parseErr); err != nil {
			return 0, fmt.Errorf("process %d: %w", pid, err)
		}
		sum += cpu
	}
	if sum == 0 {
		return 0, fmt.Errorf("/proc has no processor time of the processes %v", pids)
	}
	return sum, nil
}

// parseStat returns the processor time in /proc/PID/stat, including that of the children that have exited.
func parseStat(text string) (cpu time.Duration, err error) {
	// The index counts from the field after the name, which is in parentheses and may contain anything.
	const timesAt, times = 11, 4
	fields := strings.Fields(text[strings.LastIndexByte(text, ')')+1:])
	if len(fields) < timesAt+times {
		return 0, fmt.Errorf("too few fields in %q", text)
	}
	for _, field := range fields[timesAt : timesAt+times] {
		ticks, err := strconv.ParseInt(field, 10, 64)
		if err != nil {
			return 0, err
		}
		cpu += time.Duration(ticks) * clockTick
	}
	return cpu, nil
}
