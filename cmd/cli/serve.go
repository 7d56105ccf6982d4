package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	_ "net/http/pprof" // for server.pprof
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"kalamlog.dev/kalam"
	"kalamlog.dev/kalam/internal/config"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/service/console"
)

func (p Program) serveCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "serve",
		Short: "Run a server",
		Long: `Runs a server until SIGTERM or SIGINT, then lets requests in progress end and exits with 0. A
second signal ends it at once. When the server takes requests it prints on standard error:

  kalam console http://ADDRESS/console/
  kalam ready http=ADDRESS kafka=ADDRESS postgres=ADDRESS

If other machines can reach the server and root has no password, nobody can sign in yet. Another
line then has a link that sets the password, a new one each time:

  kalam setup http://ADDRESS/#setup=TOKEN

Every setting is a key of the TOML file of --config and an environment variable: "kalam config"
lists them.`,
		Args: cobra.NoArgs,
		RunE: p.runServe,
	}
	addConfigFlags(cmd)
	d := config.Default()
	cmd.Flags().String("http", d.Server.HTTP, "where HTTP clients connect: host:port; port 0 is any free one")
	cmd.Flags().String("kafka", d.Server.Kafka, "where Kafka clients connect: host:port; empty for no Kafka listener")
	cmd.Flags().String("postgres", d.Server.Postgres, "where PostgreSQL clients connect: host:port; empty for no PostgreSQL listener")
	cmd.Flags().String("public", "", "directory with the files of a web application to serve at /")
	cmd.Flags().String("archive", "", "directory or s3://BUCKET/PREFIX to archive to continuously, for \"kalam restore --to\"")
	cmd.Flags().Bool("insecure", false, "let everybody who reaches the server do everything, from other machines too, as long as root has no password")
	return cmd
}

func (p Program) runServe(cmd *cobra.Command, _ []string) error {
	c, err := loadConfig(cmd)
	if err != nil {
		return err
	}
	if err := c.CheckPublic(configFile(cmd)); err != nil {
		return err
	}
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, syscall.SIGTERM, syscall.SIGINT)
	defer signal.Stop(signals)
	slog.SetDefault(slog.New(libraryLog{c.Log.Logger(cmd.ErrOrStderr()).Handler()}))
	return p.Serve(cmd.Context(), c, cmd.ErrOrStderr(), signals)
}

// Serve runs a server until the first signal or until ctx is done. The error says why it could not
// go on.
func (p Program) Serve(ctx context.Context, c config.Config, stderr io.Writer, signals <-chan os.Signal) error {
	now, err := clockOf(os.Getenv(config.EnvClockOffset))
	if err != nil {
		return err
	}
	ctx, stop := untilSignal(ctx, signals)
	defer stop()
	for {
		err := p.serveOnce(ctx, c, stderr, now)
		if !errors.Is(err, kalam.ErrDiverged) || ctx.Err() != nil {
			return err
		}
		fmt.Fprintln(stderr, "kalam: starting again:", err)
	}
}

func (p Program) serveOnce(ctx context.Context, c config.Config, stderr io.Writer, now func() time.Time) error {
	program, err := os.Executable()
	if err != nil {
		return fmt.Errorf("find this program: %w", err)
	}
	server, err := kalam.Start(ctx, kalam.Options{
		Settings: c.Values(), Logger: c.Log.Logger(stderr), Now: now, Version: p.Version, FileCommand: []string{program, "read-file"},
	})
	if errors.Is(err, context.Canceled) && ctx.Err() != nil { // a requested stop is not a failure
		fmt.Fprintln(stderr, "kalam: stopped while starting")
		return nil
	}
	if err != nil {
		return err
	}
	defer returnMemory()()
	spaceCollections()
	base, setupPage := reachable(server.HTTPAddr(), c.TLS.Cert != ""), "/"
	if c.Server.Public != "" {
		setupPage = console.SetupPath
		fmt.Fprintf(stderr, "kalam application %s/\n", base)
	}
	fmt.Fprintf(stderr, "kalam console %s%s\n", base, console.Path)
	if token := server.SetupToken(); token != "" {
		fmt.Fprintf(stderr, "kalam setup %s%s#setup=%s\n", base, setupPage, token)
	}
	fmt.Fprintf(stderr, "kalam ready http=%s kafka=%s postgres=%s\n", server.HTTPAddr(), addressOrOff(server.KafkaAddr()), addressOrOff(server.PostgresAddr()))
	socket := os.Getenv("NOTIFY_SOCKET")
	if err := notify(socket, "READY=1"); err != nil {
		fmt.Fprintln(stderr, "kalam:", err)
	}
	defer context.AfterFunc(ctx, func() {
		_ = notify(socket, "STOPPING=1") // it will see the end
	})()
	return server.Wait()
}

func addressOrOff(a net.Addr) string {
	if a == nil {
		return "off"
	}
	return a.String()
}

// reachable returns the URL of a listener to which a browser on this machine can go.
func reachable(a net.Addr, encrypted bool) string {
	scheme, host := "http://", a.String()
	if encrypted {
		scheme = "https://"
	}
	if tcp, ok := a.(*net.TCPAddr); ok && tcp.IP.IsUnspecified() {
		host = fmt.Sprintf("localhost:%d", tcp.Port)
	}
	return scheme + host
}

// clockOf returns the machine's clock, or for fault tests one that is off by the duration that
// offset says.
func clockOf(offset string) (now func() time.Time, err error) {
	if offset == "" {
		return time.Now, nil
	}
	by, err := time.ParseDuration(offset)
	if err != nil {
		return nil, fmt.Errorf("environment: %s: %w", config.EnvClockOffset, err)
	}
	return clock.Skewed{By: by}.Now, nil
}

// notify tells the service manager at a socket, the value of NOTIFY_SOCKET, how the server does: see
// sd_notify(3). Without a socket it does nothing.
func notify(socket, state string) error {
	if socket == "" {
		return nil
	}
	conn, err := net.DialUnix("unixgram", nil, &net.UnixAddr{Name: socket, Net: "unixgram"})
	if err != nil {
		return fmt.Errorf("tell the service manager: %w", err)
	}
	defer func() { _ = conn.Close() }() // what was sent is there
	if _, err := conn.Write([]byte(state)); err != nil {
		return fmt.Errorf("tell the service manager: %w", err)
	}
	return nil
}
