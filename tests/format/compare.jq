# Puts what the walrus command and reader.py say about a log into the same form, for compare() in lib.sh.
# Each line of output is the name of a file and a line for that file. It is one program because jq is slow to start.

def in_order($file; rows): rows | "\($file) \(tojson)";
def sorted($file; rows): [in_order($file; rows)] | sort[];

# Nothing counts behind a torn tail: the page has no verdicts there, nor for superseded gaps.
def findings_of_check:
    [.[] | select(.type == "item" and (.kind == "gap" and .verdict == "superseded" | not))]
    | ([.[] | select(.kind == "gap" and .verdict == "torn" and .topic) | {(.topic): .sequence}] | add // {}) as $ends
    | .[] | select((.kind == "entry" and .topic and $ends[.topic] != null and .sequence >= $ends[.topic]) | not)
    | select((.kind == "entry" and .verdict == "torn") | not)
    # The command can only guess the owner of a slot that has no valid copy.
    | if .file == "cursors" and .verdict == "damaged" then .topic = null | .sequence = 0 else . end
    | [(.verdict | sub("missing"; "damaged")), .file, .file_offset, .topic, .sequence // 0];

def read($kind): $compared[] | select(.kind == $kind);

sorted("findings.command"; $check | findings_of_check),
sorted("findings.reader"; $first_read[] | select(.kind == "finding")
    | [.verdict, .file, .file_offset, .topic, .sequence // 0]),

sorted("topics.command"; $topics[] | [.topic, .id, .next_sequence]),
sorted("topics.reader"; read("topic") | [.name, .id, .next_sequence]),

# In $entries, the number of each topic comes before its entries.
(foreach $entries[] as $item (null; ($item | numbers) // .;
    in_order("entries-\(.).command"; $item | objects
        | [.sequence, .offset, .time_ns, .length, .base64 // (.data | @base64)]))),
($ARGS.positional | to_entries[] | .value as $topic
    | in_order("entries-\(.key).reader"; read("entry") | select(.topic == $topic)
        | [.sequence, .offset, .time_ns, .length, .data])),

sorted("cursors.command"; $dump[] | select(.kind == "cursor" and .verdict != "damaged")
    | [.topic_id, .sequence, (.note | capture("group (?<name>.*), generation") // {name: null} | .name)]),
sorted("cursors.reader"; read("cursor") | [.topic_id, .sequence, .group]),

in_order("retention.command"; $stat[] | select(.type == "log") | .retention),
in_order("retention.reader"; read("log") | .retention),

sorted("groups.command"; $groups[]
    | [.group, .id, if .consistency_inherited then "as the log" else .consistency end, .ordered, .reader]),
sorted("groups.reader"; read("group") | [.group, .id, .consistency, .ordered // false, .reader // false])
