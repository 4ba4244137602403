libwalrus(3)

# NAME

libwalrus - a message log engine: topics, batches, cursors, recovery

# DESCRIPTION

*#include <walrus/walrus.h>*

@markdown library.md@
# SEE ALSO

*walrus\_open*(3), *walrus\_topic*(3), *walrus\_append*(3), *walrus\_read*(3), *walrus\_cursor*(3),
*walrus\_metadata*(3), *walrus\_take*(3), *walrus\_jobs*(3),
*walrus\_once*(3), *walrus\_retention*(3), *walrus\_watch*(3), *walrus\_compress*(3),
*walrus\_undo*(3), *walrus\_backup*(3), *walrus\_inspect*(3), *walrus\_error*(3),
*walrus*(1), *walrus-format*(5)
