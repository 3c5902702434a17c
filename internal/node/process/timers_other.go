//go:build !linux

package process

func relaxTimers(bool) bool { return false }

func quickenThreads() {}
