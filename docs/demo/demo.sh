# Mount a log. A topic is a file, and each line is an entry.
mkdir mnt && walrusfs data mnt
seq -f order-%g 9 >> mnt/orders
tail -n 2 mnt/orders
# Three workers share the entries. Each one is acknowledged when its job succeeds.
for i in 1 2 3; do walrus -D data consume --exec 'cat >> shipped' orders & done; wait
sort -u shipped | wc -l
# Kill the daemon, and a new one takes over. Only the new entry is still waiting.
echo order-10 >> mnt/orders
kill -9 $(cut -d' ' -f2 data/lock); sleep 1
cat mnt/.drain/orders
# Append to two topics atomically.
printf 'orders\torder-11\ninvoices\tinvoice-1\nCOMMIT\n' > mnt/.batch
ls mnt
walrus umount mnt
