package restore

import (
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/desired"
)

// dataArgument is an argument of the form DEPLOYMENT, DEPLOYMENT/VOLUME or DEPLOYMENT:/HOST/PATH.
type dataArgument struct {
	deployment string // as users write it, such as shop@prod
	volume     string // the name under which the data is backed up, or ""
}

func parseDataArgument(text string) (dataArgument, error) {
	deployment, volume, _ := strings.Cut(text, "/")
	deployment, isPath := strings.CutSuffix(deployment, ":")
	if isPath {
		volume = desired.HostPathName("/" + strings.TrimSuffix(volume, "/"))
	}
	if strings.Contains(volume, "/") || cli.CheckUnitArgument(deployment) != nil {
		return dataArgument{}, cli.Usagef("invalid argument %q: must be a volume such as shop/data, or a host path such as shop:/srv/db", text)
	}
	return dataArgument{deployment, volume}, nil
}

// backupFlags select one of a volume's backups.
type backupFlags struct{ time, cluster string }

func (f *backupFlags) register(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.time, "backup", "", "the backup's UTC `time`; without seconds, the newest up to that minute")
	cmd.Flags().StringVar(&f.cluster, "cluster", "", "use the backups that the cluster with this `ID` made")
}

// selector returns the selection by time. It also accepts a time as tables print it, with a space.
func (f *backupFlags) selector() (*desired.VolumeRestore, error) {
	if f.time == "" || f.time == "latest" {
		return &desired.VolumeRestore{}, nil
	}
	text := strings.TrimSuffix(strings.Replace(f.time, " ", "T", 1), "Z")
	if at, err := time.Parse(cli.SecondFormat, text); err == nil {
		return &desired.VolumeRestore{At: at.Truncate(time.Minute), Started: at, Exact: true}, nil
	}
	at, err := time.Parse(rpc.MinuteFormat, text)
	if err != nil {
		return nil, cli.Usagef("invalid --backup %q: must be a time in UTC, such as 2026-12-19T03:15:02 or 2026-12-19T03:15", f.time)
	}
	return &desired.VolumeRestore{At: at}, nil
}
