/* Advice for the words that people try with aegisctl because other programs have them. */
#ifndef CTL_GUESSES_H
#define CTL_GUESSES_H

/* Returns what to use in place of the unknown command `line`. `similar` is the command with the
 * nearest spelling, or "". Returns NULL if that is the best suggestion that there is. */
const char *guesses_advice(const char *line, const char *similar);

#endif
