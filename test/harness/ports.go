// Package harness starts brokers for the programs in test/ and bench/. It treats Ottla as a black box, and uses only
// its command line, its log and its ports.
package harness

import (
	"fmt"
	"math/rand/v2"
	"net"
	"sync/atomic"
)

// The ports are below Linux's ephemeral range. A client could otherwise take a broker's port while the broker restarts.
const firstPort, ports = 20000, 12000

// Each process starts at a random port and counts up, so it repeats a port only after it has tried the whole range.
var (
	portOffset = rand.Int64N(ports)
	portsTried atomic.Int64
)

// FreeAddress returns a loopback address on which nothing listens.
func FreeAddress() (*net.TCPAddr, error) {
	for range ports {
		address := &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: firstPort + int((portOffset+portsTried.Add(1))%ports)}
		if l, err := net.ListenTCP("tcp", address); err == nil {
			return address, l.Close()
		}
	}
	return nil, fmt.Errorf("no port from %d to %d is free", firstPort, firstPort+ports-1)
}

// FreeAddresses sets each of the strings to a result of FreeAddress.
func FreeAddresses(addresses ...*string) error {
	for _, address := range addresses {
		free, err := FreeAddress()
		if err != nil {
			return err
		}
		*address = free.String()
	}
	return nil
}
