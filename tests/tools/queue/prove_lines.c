/* prove_lines.c - exits with 0 if the command in its arguments is proved to go line by line. For line_proof.py. */
#include "tools/pipe/line_proof.h"

int main(int argc, char **argv)
{
    return argc > 1 && line_proof_of(argv + 1, (unsigned)argc - 1).is_proved ? 0 : 1;
}
