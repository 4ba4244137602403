# Each row: what a user sees: [script, case, the failure that it prints, further suites (optional)].
foreach name, row : {
  'a last delivery loses its deadline with the daemon': ['deadlines.sh', 'deadline_outlasts_the_daemon', 'no dead letter without a take', 'extra'],
}
  known_bugs += {name: {'command': [bash.full_path(), files(row[0]), row[1]], 'shows': row[2], 'suite': row.get(3, [])}}
endforeach
