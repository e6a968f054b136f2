package memberd_test

import (
	"log/slog"
	"time"

	"memberd.example/memberd"
)

// Programs may write these released structs without the names of their fields, and compare a change
// with what a loop yields. So they can gain no field, not even a private one: these conversions then fail.
var (
	_ = memberd.MemberChange(struct {
		Kind           memberd.ChangeKind
		Member, Before *memberd.Member
	}{})
	_ = memberd.InstanceChange(struct {
		Kind             memberd.ChangeKind
		Instance, Before *memberd.Instance
	}{})
	_ = memberd.Config(struct {
		RuntimeDir string
		Timeout    time.Duration
		Logger     *slog.Logger
	}{})
	_ = memberd.JoinOptions(struct {
		Seeds                                                 []string
		Keys                                                  string
		Insecure                                              bool
		Name, Listen, Advertise, Zone, HTTP, Profile, Program string
		Logger                                                *slog.Logger
	}{})
	_ = memberd.LeadOptions(struct{ FreezeTimeout time.Duration }{})
	_ = memberd.ServeOptions(struct {
		Weight     float64
		ZeroWeight bool
		Tags       map[string]string
		Hold       time.Duration
		Check      string
		Listens    []string
	}{})
)
