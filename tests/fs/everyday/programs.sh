# Functions for the rows of table.py: the set-up of programs that need more than a line.
# $TMP is an empty ordinary directory, $HERE is this folder, and $MNT is the mount. The runner ends a row that waits too
# long, and all that a row leaves running.
# shellcheck shell=bash

await() { until "$@" >/dev/null 2>&1; do sleep 0.02; done; }

# Without the module `site`, Python starts in half the time.
python3() { command python3 -S "$@"; }

# Prints the name and the bytes of each file.
show() { find . -type f | sort | xargs tail -v -n +1; }

# linked BINARY COMMAND...: runs a command of busybox or uutils through a link, as on a system that has no other.
linked() {
    ln -s "$(command -v "$1")" "$TMP/$2"
    "$TMP/$2" "${@:3}"
}

# on_terminal COMMAND: prints each line of a log that the command shows, once.
on_terminal() {
    TERM=vt100 script -qfc "stty cols 200 rows 200; $1" /dev/null | grep --line-buffered -ao '{"line.*"}' |
        perl -ne '$| = 1; print unless $seen{$_}++'
}

# Fails unless .walrus/errors explains a refusal in this directory.
explained() { grep -q "${PWD##*/}/" "$MNT/.walrus/errors"; }

# packs COMMAND UNPACK: prints the lines of `log` from the archive, or from `log` if the command fails with a reason.
packs() {
    if eval "$1" >/dev/null 2>&1; then
        eval "$2"
    else
        explained
        cat log
    fi
}

# copies_exactly COMMAND: the command copies the binary file $TMP/binary here, or fails with a reason and keeps it.
copies_exactly() {
    gzip -n <log | tee "$TMP/original" >"$TMP/binary"
    if eval "$1" 2>/dev/null; then
        cmp "$TMP/original" binary
    else
        explained
        cmp "$TMP/original" "$TMP/binary"
    fi
    echo "nothing is damaged"
}

# python_logs HANDLER [STATEMENT]: logs 60 lines, and runs the statement after every 20.
python_logs() {
    python3 -c "
import logging, os
from logging.handlers import *
handler = $1
logging.basicConfig(handlers=[handler])
for number in range(60):
    logging.error('line %d', number)
    if number % 20 == 19:
        ${2:-pass}"
}

# ruby_logs ARGUMENTS: logs 60 lines.
ruby_logs() { ruby -rlogger -e "log = Logger.new($1); 60.times { |number| log.info(\"line #{number}\") }"; }

# Each line fills a file. The next one waits for the rotation, because winston rotates in the background.
winston_logs() {
    NODE_PATH=/usr/share/nodejs node -e "
const winston = require('winston');
const file = new winston.transports.File({filename: 'app', tailable: true, maxFiles: 3, maxsize: 10});
const log = winston.createLogger({transports: [file]});
let number = 0;
file.on('open', () => { if (number < 6) log.info('line ' + number++); });"
}

# rotates ROUNDS DIRECTIVE...: logrotate rotates `log` several times, and a line is added after each.
rotates() {
    local round
    printf '%s\n' "$PWD/log {" "rotate 2" "${@:2}" "}" >"$TMP/conf"
    for round in $(seq "$1"); do
        logrotate --force --state "$TMP/state" "$TMP/conf" || return
        echo "after rotation $round" >>log
    done
}

# A program prints 60 lines. supervisord rotates its output by default, though only at 50 MB.
supervises() {
    cat >"$TMP/conf" <<END
[supervisord]
nodaemon=true
logfile=$TMP/own
pidfile=$TMP/pid
[program:app]
command=setpriv --pdeathsig KILL bash -c 'for n in 1 2 3; do seq -f "line \$n.%%g" 20; await test -e log.\$n; done; touch $TMP/done; exec sleep inf'
stdout_logfile=$PWD/log
stdout_logfile_maxbytes=100
stderr_logfile=NONE
END
    supervisord -c "$TMP/conf" >/dev/null &
    await test -e "$TMP/done"
    kill $!
    wait $!
}

# svlogd repeats a failed rotation for ever, so this function ends at its first complaint.
svlogd_rotates() {
    echo s2000 >config
    ! grep -m 1 . <(seq -f %050g 100 | svlogd . 2>&1) && cat @* current
}

# start_rsyslog LINE...: the lines of its configuration may use the template `plain`.
start_rsyslog() {
    printf '%s\n' "global(workDirectory=\"$TMP\")" 'template(name="plain" type="string" string="%msg%\n")' "$@" >"$TMP/conf"
    rsyslogd -n -f "$TMP/conf" -i "$TMP/pid" &
}

rsyslog_ships() {
    start_rsyslog 'module(load="imfile")' "input(type=\"imfile\" File=\"$PWD/$1\" Tag=\"log\" ruleset=\"ship\")" \
        'ruleset(name="ship") { action(type="omfile" file="/dev/stdout" template="plain") }' \
        "action(type=\"omfile\" file=\"$TMP/own\")"
    wait $!
}

# Logs a line before a rotation, one to the renamed file, and one after SIGHUP.
rsyslog_logs() {
    say() { logger -u "$TMP/socket" -t app "$1" && await grep -q "$1" "$2"; }
    start_rsyslog 'module(load="imuxsock" SysSock.Use="off")' "input(type=\"imuxsock\" Socket=\"$TMP/socket\")" \
        "if \$programname == \"app\" then action(type=\"omfile\" file=\"$PWD/log\" template=\"plain\")"
    await test -S "$TMP/socket"
    say first log
    mv log log.1
    say second log.1
    kill -HUP $!
    await has_closed $! log.1
    say third log
    kill $!
    wait $!
}

# has_closed PID FILE
has_closed() { [ -z "$(find -L "/proc/$1/fd" -maxdepth 1 -samefile "$2")" ]; }

# start_nginx DIRECTIVE: serves this directory.
start_nginx() {
    cat >"$TMP/conf" <<END
pid $TMP/pid;
daemon off;
master_process off;
events {}
http {
    log_format plain '\$request \$status';
    access_log off;
    server { listen unix:$TMP/socket; root $PWD; $1; }
}
END
    nginx -p "$TMP" -e "$TMP/errors" -c "$TMP/conf" &
    await test -s "$TMP/pid"
}

get() { curl -sS --noproxy '*' --unix-socket "$TMP/socket" "http://localhost/$1"; }

stop_nginx() {
    kill -QUIT $!
    wait $!
}

# Logs a request before a rotation, one to the renamed file, and one after SIGUSR1.
nginx_logs() {
    start_nginx "access_log $PWD/log plain; return 204"
    get first
    mv log log.1
    get second
    kill -USR1 $!
    await has_closed $! log.1
    get third
    stop_nginx
}

# Two runs of nginx each append a compressed member. The archive has both requests, unless nginx reports an error.
nginx_compresses() {
    local request
    for request in first second; do
        start_nginx "access_log $PWD/access.gz plain gzip; return 204"
        get $request
        stop_nginx
    done
    if grep -q 'access.gz.* failed' "$TMP/errors"; then
        explained
    else
        [ "$(zcat access.gz | cut -d ' ' -f 2 | xargs)" = "/first /second" ]
    fi
    echo "nothing is lost in silence"
}

# java_reads FILE: copies it through a BufferedInputStream, which seeks to the end to learn how much is left.
java_reads() {
    cat >"$TMP/Main.java" <<END
import java.io.*;
public class Main {
    public static void main(String[] arguments) throws IOException {
        var input = new BufferedInputStream(new FileInputStream(arguments[0]));
        var bytes = new byte[100000];
        for (int count; (count = input.read(bytes)) > 0;) System.out.write(bytes, 0, count);
        System.out.flush();
    }
}
END
    java -XX:TieredStopAtLevel=1 -XX:-UsePerfData "$TMP/Main.java" "$1"
}

# java_logs SETUP STATEMENT: runs the statement for 60 values of `line`.
java_logs() {
    cat >"$TMP/Main.java" <<END
import java.util.logging.*;
class Main {
    public static void main(String[] arguments) throws Exception {
        $1;
        for (int number = 0; number < 60; number++) { String line = "line " + number; $2; }
    }
}
END
    echo "127.0.0.1 $HOSTNAME" >"$TMP/hosts" # Log4j complains if it cannot resolve that name
    java -XX:TieredStopAtLevel=1 -XX:-UsePerfData -Djdk.net.hosts.file="$TMP/hosts" \
        -cp "$TMP:/usr/share/java/log4j-api.jar:/usr/share/java/log4j-core.jar" "$TMP/Main.java"
}

# log4j_logs PATTERN: a RollingFile appender, which gives old files names of this pattern.
log4j_logs() {
    mkdir -p "$TMP/META-INF/services" # Debian's build of 2.26 lacks this file
    echo org.apache.logging.log4j.core.impl.Log4jProvider >"$TMP/META-INF/services/org.apache.logging.log4j.spi.Provider"
    cat >"$TMP/log4j2.xml" <<END
<Configuration>
  <Appenders>
    <RollingFile name="file" fileName="log" filePattern="$1"><SizeBasedTriggeringPolicy size="200"/></RollingFile>
  </Appenders>
  <Loggers><Root level="info"><AppenderRef ref="file"/></Root></Loggers>
</Configuration>
END
    java_logs 'var log = org.apache.logging.log4j.LogManager.getLogger("app")' 'log.info(line)'
}

fluent_bit_ships() {
    fluent-bit -qq -f 0.2 -i tail -p "path=$PWD/$1" -p read_from_head=on -p refresh_interval=1 \
        -o stdout -p format=json_lines | jq --unbuffered -r .log
}

restic() { RESTIC_PASSWORD='test' command restic --quiet --no-cache --repo "$TMP/repository" "$@"; }

borg() { BORG_REPO=$TMP/repository command borg "$@"; }
