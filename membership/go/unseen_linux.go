package memberd

import "syscall"

// stayUnseen delays the last ack of the handshake, and ends the connection with a reset. So the
// other agent usually never sees it. The probe works without these options too.
func stayUnseen(_, _ string, connection syscall.RawConn) error {
	return connection.Control(func(fd uintptr) {
		_ = syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, syscall.TCP_QUICKACK, 0)
		_ = syscall.SetsockoptLinger(int(fd), syscall.SOL_SOCKET, syscall.SO_LINGER, &syscall.Linger{Onoff: 1})
	})
}
