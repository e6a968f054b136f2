package memberd

import "strings"

// A reasonCode stands for an [Instance.Reason] that the library acts on. The agent sends only the
// text; docs/reference/LOCAL_API.md says what each means.
type reasonCode int

const (
	reasonStarting reasonCode = iota
	reasonOther               // only for people to read
)

// Agents of 0.14.0 send these words: never change them.
var reasonPrefixes = [reasonOther]string{
	reasonStarting: "it is starting",
}

func reasonCodeOf(text string) reasonCode {
	for code, prefix := range reasonPrefixes {
		if strings.HasPrefix(text, prefix) {
			return reasonCode(code)
		}
	}
	return reasonOther
}
