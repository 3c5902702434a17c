package objects

import "golang.org/x/sys/unix"

// limitUnsent applies unsentBytesMax to a socket. It does not limit the bytes in flight, and so costs no throughput.
func limitUnsent(fd uintptr) {
	// If the option is unsupported, upload progress is merely measured less precisely.
	_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, unsentBytesMax)
}
