/* status_files.c - builds the files of the status page into the daemon. */
/* ccache 4.7 does not see embedded files. The word __TIME__ makes it run the preprocessor, which does. */
#include "fs/status/status_files.h"

const unsigned char status_html[] = {
#embed "status.html" suffix(, 0)
};

const unsigned char status_css[] = {
#embed "status.css" suffix(, 0)
};

const unsigned char status_js[] = {
#embed "status.js" suffix(, 0)
};
