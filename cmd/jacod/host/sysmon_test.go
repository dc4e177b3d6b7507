package host

import (
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// TestSysmonOf holds for the runtime that builds us: its thread sleeps by nanosleep while
// another one is awake, and the others wait on a futex or for the network.
func TestSysmonOf(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1)) // a thread that looks for work sleeps so too
	thread := sysmonOf(mustThreads(t))
	var call []byte
	for limit := time.Now().Add(time.Minute); time.Now().Before(limit); {
		var err error
		if call, err = os.ReadFile("/proc/self/task/" + thread + "/syscall"); err != nil {
			t.Fatal(err)
		}
		if strings.HasPrefix(string(call), strconv.Itoa(unix.SYS_NANOSLEEP)+" ") {
			return
		}
	}
	t.Errorf("thread %s was never seen in nanosleep; its last system call: %s", thread, call)
}

// TestHoldSlowsSysmon: the main thread keeps its slack, and afterwards all have it again.
func TestHoldSlowsSysmon(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("setting another thread's timer slack needs root")
	}
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(0))
	usual := slacks(t)[0]

	holdToOne(true)
	if got, want := slacks(t)[:2], []time.Duration{usual, idleSlack}; !slices.Equal(got, want) {
		t.Errorf("held: the main thread and sysmon have %v, want %v", got, want)
	}
	heir := mustThreads(t)[2] // as if sysmon had started it
	if err := setSlack(heir, []byte("1000000")); err != nil {
		t.Fatal(err)
	}

	holdToOne(false)
	if got := slacks(t); slices.ContainsFunc(got, func(slack time.Duration) bool { return slack != usual }) {
		t.Errorf("released: the threads have %v, want %v each", got, usual)
	}
}

func mustThreads(t *testing.T) []string {
	t.Helper()
	all, err := threads()
	if err != nil {
		t.Fatal(err)
	}
	return all
}

func slacks(t *testing.T) (all []time.Duration) {
	t.Helper()
	for _, thread := range mustThreads(t) {
		text, err := os.ReadFile(slackFile(thread))
		if err != nil {
			t.Fatal(err)
		}
		slack, err := time.ParseDuration(strings.TrimSpace(string(text)) + "ns")
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, slack)
	}
	return all
}
