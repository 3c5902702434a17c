package configkey

import (
	"math"
	"slices"
	"strconv"
	"strings"
)

// Safer returns a value of a topic key that keeps each record at least as long as both a and b do. It returns b if b
// does. The key must be one that can remove records, and that a topic can inherit.
func Safer(key, a, b string) string { return saferBy[Topic.Find(key).Removes](a, b) }

var saferBy = map[Removal]func(a, b string) string{
	ByPolicy:    commonPolicy,
	ByLimit:     higherLimit,
	ByCleaning:  higherLimit,
	ByRolling:   higherLimit,
	ByJitter:    lowerLimit,
	ByTimestamp: brokersClock,
}

// limitOf returns infinity for a negative value, which means no limit.
func limitOf(value string) float64 {
	if n, err := strconv.ParseFloat(value, 64); err == nil && n >= 0 {
		return n
	}
	return math.Inf(1)
}

func higherLimit(a, b string) string {
	if limitOf(a) > limitOf(b) {
		return a
	}
	return b
}

func lowerLimit(a, b string) string {
	if limitOf(a) < limitOf(b) {
		return a
	}
	return b
}

func commonPolicy(a, b string) string {
	inA := SplitList(a)
	onlyInB := func(policy string) bool { return !slices.Contains(inA, policy) }
	return strings.Join(slices.DeleteFunc(SplitList(b), onlyInB), ",")
}

// brokersClock prefers LogAppendTime, because a record with its producer's timestamp can expire on arrival.
func brokersClock(a, b string) string {
	if a == "LogAppendTime" {
		return a
	}
	return b
}
