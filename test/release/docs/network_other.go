//go:build !linux

package main

import "errors"

func inOwnNetwork(func() error) error { return errors.New("network namespaces need Linux") }
