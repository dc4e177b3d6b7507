package host

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"time"
)

// Go's runtime has a thread, sysmon, that looks at the others every 20 µs for as long as any of
// them is awake, as one is for each heartbeat. On an idle node these looks are most of jacod's
// wake-ups. The kernel's timer slack lets that thread alone sleep longer, so that none of our own
// timers is late. The price: a slow system call keeps its processor for two such sleeps.
const idleSlack = time.Millisecond

// slowSysmon gives sysmon the slack of an idle node. That takes CAP_SYS_NICE.
func slowSysmon() error {
	all, err := threads()
	if err != nil {
		return err
	}
	return setSlack(sysmonOf(all), []byte(strconv.FormatInt(idleSlack.Nanoseconds(), 10)))
}

// restoreSysmon gives every thread the slack of the main thread, which is never changed: those
// that sysmon started meanwhile have inherited its own.
func restoreSysmon() error {
	all, err := threads()
	if err != nil {
		return err
	}
	usual, err := os.ReadFile(slackFile(all[0]))
	if err != nil {
		return fmt.Errorf("read the timer slack: %w", err)
	}
	for _, thread := range all[1:] {
		err = errors.Join(err, setSlack(thread, usual))
	}
	return err
}

// sysmonOf picks the first thread that the runtime started.
func sysmonOf(threads []string) string { return threads[1] }

// threads are the ids of this process's threads, at least two, in the order of their starts.
func threads() ([]string, error) {
	directory, err := os.Open("/proc/self/task")
	if err != nil {
		return nil, fmt.Errorf("list threads: %w", err)
	}
	defer directory.Close()
	all, err := directory.Readdirnames(0) // os.ReadDir would sort them, and ids wrap around
	if err != nil {
		return nil, fmt.Errorf("list threads: %w", err)
	}
	if len(all) < 2 {
		return nil, fmt.Errorf("list threads: %q lacks the runtime's", all)
	}
	return all, nil
}

func slackFile(thread string) string { return "/proc/" + thread + "/timerslack_ns" }

func setSlack(thread string, nanoseconds []byte) error {
	if err := os.WriteFile(slackFile(thread), nanoseconds, 0); err != nil {
		return fmt.Errorf("set the timer slack: %w", err)
	}
	return nil
}
