//go:build !linux

package memberd

import "syscall"

func stayUnseen(_, _ string, _ syscall.RawConn) error { return nil }
