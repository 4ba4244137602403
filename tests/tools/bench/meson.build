if get_option('mount')
  test('tools bench', bash, args: files('driver.sh'), env: tool_environment, depends: [walrus_tool, walrusfs], suite: 'plain',
    timeout: 300)
endif
# Every row, in parts of a similar length.
if get_option('mount') and have_cluster and have_kafka
  foreach part : ['0', '1', '2', '3']
    test('tools bench rows ' + part, bash, args: [files('rows.sh'), part, '4'], env: tool_environment,
      depends: [walrus_tool, walrusfs], suite: ['plain', 'long'], timeout: 900)
  endforeach
endif
