package memberd

import "time"

const (
	defaultRestartGrace = 30 * time.Second // the agent's default, for a snapshot without the setting

	// The follower runs at least once a second. After this gap, the process was paused.
	pauseMin = 3 * time.Second
)

// absences notices when other members may have owned this machine's keys, although no ring here has
// shown that.
type absences struct {
	grace              time.Duration // how long they wait for a member that has announced a restart
	restartingSince    time.Time     // when the local agent announced one; zero if it hasn't
	awakeAt, resumedAt time.Time
}

func (a *absences) noteAwake(now time.Time) {
	if !a.awakeAt.IsZero() && now.Sub(a.awakeAt) > pauseMin {
		a.resumedAt = now
	}
	a.awakeAt = now
}

// noteLocal compares two records of the local member, and reports such an absence between them. A
// running agent counts in Restarts how often it was declared dead. A new agent can't know, so its
// start counts too, unless the restart was announced and in time. The margin is for the news of its
// return to reach the peers. It may also have counted a return before this process reconnected. A
// process that was paused can't tell how long the restart took.
func (a *absences) noteLocal(now time.Time, before, after *Member) (hasReturned bool) {
	if before != nil && before.ID == after.ID {
		hasReturned = after.Restarts > before.Restarts
	} else if before != nil {
		isLate := now.Sub(a.restartingSince) > a.grace-min(5*time.Second, a.grace/6)
		hasReturned = after.Restarts > 0 || isLate || a.resumedAt.After(a.restartingSince.Add(-time.Second))
	}
	if after.Cause != "restarting" {
		a.restartingSince = time.Time{}
	} else if a.restartingSince.IsZero() {
		a.restartingSince = now
	}
	return hasReturned
}
