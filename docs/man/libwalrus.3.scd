libwalrus(3)

# NAME

libwalrus - a message log engine: topics, batches, cursors, recovery

# DESCRIPTION

*#include <walrus/walrus.h>*

@markdown library.md@
@markdown man/libwalrus.3.md@
# UPGRADING FROM LIBWALRUS.SO.0

Recompile a program that was linked with *libwalrus.so.0*. Until then it keeps using the old library, which can stay installed
but may refuse a log that this version has written. The calls that the guides and *examples/* show have the same names and
arguments. The compiler points out the others, which are listed here above their replacements, without the prefix
*walrus\_*:

*group\_configure*, *group\_set\_backoff*, *\_ordered*, *\_paused*, *\_max\_running*, *\_rate*
	*group\_configure*, with a *struct walrus\_group\_settings* and a flag for each setting

*group\_find*, *group\_get\_backoff*, *\_ordered*, *\_paused*, *\_limits*
	*group\_find*, whose new argument *settings* may be NULL

*topic\_open\_with\_extras*, *topic\_configure\_with\_extras*
	*topic\_open* and *topic\_configure*, with *settings.extras*

*topic\_get\_extras*, *topic\_get\_unique*, *topic\_unique\_info*, *topic\_space*
	*retention\_bytes*, *unique\_ms*, *unique* and *space* of *topic\_info*

*cursor\_list\_queues*, *cursor\_count\_missed*, the *queue* of *cursor\_find*
	the member *queue* of *struct walrus\_cursor\_info*

*cursor\_backlog*, *cursor\_schedule*, *cursor\_activity*, *cursor\_limits*
	*cursor\_find*, with a *struct walrus\_cursor\_parts*

*cursor\_delay*, *cursor\_reject\_with\_detail*
	*cursor\_retry*

*cursor\_dead\_letter*, *cursor\_fail*
	*cursor\_dead\_letter*, whose new argument *detail* may be NULL

*cursor\_redrive*, *cursor\_redrive\_runs*
	*cursor\_redrive*, which takes runs

*append\_topics\_with\_metadata*
	*append\_batch\_topics*, with *WALRUS\_WITH\_METADATA* and the entries' *metadata*

*set\_attributes*, *change\_attributes*
	*set\_attributes*, with the flags of *change\_attributes* or *WALRUS\_SET\_ALL\_ATTRIBUTES*

*topic\_rename*, *topic\_replace*
	*topic\_rename*, with the flags 0 or *WALRUS\_REPLACE*

*deleted\_list\_details*
	*deleted\_list*

*backup\_plain*
	*backup\_run*, which keeps the compression

*append\_once* in *walrus\_broker.h*
	the same call in *walrus\_once.h*

Fill a *struct walrus\_topic\_settings* with *walrus\_topic\_settings\_init()* or an initializer, because it contains a pointer.

Any other call that is not listed on this page served only the daemon, and has no replacement. That includes
the headers *walrus\_replica.h*, *walrus\_broker.h*, *walrus\_shard.h* and *walrus\_retention.h*.

# SEE ALSO

*walrus\_open*(3), *walrus\_topic*(3), *walrus\_append*(3), *walrus\_read*(3), *walrus\_cursor*(3),
*walrus\_metadata*(3), *walrus\_take*(3), *walrus\_jobs*(3),
*walrus\_once*(3), *walrus\_retention*(3), *walrus\_watch*(3), *walrus\_compress*(3),
*walrus\_undo*(3), *walrus\_backup*(3), *walrus\_inspect*(3), *walrus\_error*(3),
*walrus*(1), *walrus-format*(5)
