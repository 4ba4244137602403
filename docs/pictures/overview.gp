# Draws the README's diagram: gnuplot docs/pictures/overview.gp >docs/pictures/overview.svg
# The white background keeps it readable on a dark page. The colours are those of the benchmark charts.
set terminal svg size 900,400 font 'sans-serif,14' background 'white' noenhanced
unset border; unset tics; unset key
set margins 0, 0, 0, 0
set xrange [0:900]; set yrange [400:0]
blue = '#1b6ca8'; orange = '#d55e00'; green = '#009e73'; grey = '#555555'

box(x, y, w, h, fill, line) = sprintf("set object rect from %d,%d to %d,%d fc rgb '%s' fs solid border lc rgb '%s' lw 1.5", \
    x, y, x + w, y + h, fill, line)
text(x, y, words, font, colour) = sprintf("set label '%s' at %d,%d center font '%s' tc rgb '%s' front", words, x, y, font, colour)
arrow(x1, y1, x2, y2, colour) = sprintf("set arrow from %d,%d to %d,%d head filled size 11,22 fixed lw 2 lc rgb '%s' front", \
    x1, y1, x2, y2, colour)
title(x, y, words, colour) = text(x, y, words, 'sans-serif,17', colour)
plain(x, y, words) = text(x, y, words, 'sans-serif,14', grey)
code(x, y, words) = text(x, y, words, 'monospace,14', 'black')

eval box(15, 75, 200, 130, 'white', grey)
eval title(115, 98, 'Producers', 'black')
eval code(115, 130, 'echo x >>mnt/jobs')
eval code(115, 156, 'walrus produce')
eval plain(115, 182, 'Kafka clients')
eval arrow(215, 140, 270, 140, grey)

eval box(270, 15, 360, 250, '#eef5fb', blue)
eval title(450, 38, 'The walrus daemon', blue)
eval plain(450, 62, 'The topic "jobs" is a file of entries.')
do for [i=0:6] {
    eval box(296 + 44 * i, 120, 44, 40, 'white', blue)
    eval code(318 + 44 * i, 140, sprintf('%d', i))
}
eval plain(318, 176, 'oldest')
eval plain(582, 176, 'newest')

eval text(430, 94, 'cursor of "mail"', 'sans-serif,14', orange)
eval arrow(494, 94, 494, 119, orange)
set arrow from 494,94 to 685,94 head filled size 11,22 fixed lw 2 lc rgb orange front
eval box(685, 15, 200, 115, 'white', orange)
eval title(785, 38, 'Group "mail"', orange)
eval code(785, 66, 'mnt/.work/@mail/jobs')
eval plain(785, 90, 'Workers share the jobs')
eval plain(785, 110, 'and acknowledge each.')

eval text(475, 232, 'cursor of "audit"', 'sans-serif,14', green)
eval arrow(406, 212, 406, 161, green)
eval arrow(406, 212, 685, 212, green)
eval box(685, 150, 200, 115, 'white', green)
eval title(785, 173, 'Group "audit"', green)
eval code(785, 201, 'walrus consume')
eval plain(785, 225, 'Each group gets every')
eval plain(785, 245, 'entry, at its own pace.')

eval arrow(450, 265, 450, 310, blue)
eval box(200, 310, 500, 75, 'white', blue)
eval title(450, 333, 'Entries and cursors survive a crash', blue)
eval plain(450, 361, 'in a data directory, or on the nodes of a Raft cluster')

plot NaN notitle
