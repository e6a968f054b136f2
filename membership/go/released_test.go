package memberd_test

import "memberd.example/memberd"

// Programs may write these released structs without the names of their fields, and compare them with
// what a loop yields. So they can gain no field, not even a private one: these conversions then fail.
var (
	_ = memberd.MemberChange(struct {
		Kind           memberd.ChangeKind
		Member, Before *memberd.Member
	}{})
	_ = memberd.InstanceChange(struct {
		Kind             memberd.ChangeKind
		Instance, Before *memberd.Instance
	}{})
)
