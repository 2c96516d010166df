/* The words by which the daemon tells the CA's errors from those of aegislb-acme itself. The error of an order is
 * stored and sent to other nodes only as text, so these words are the same in every release. */
#ifndef WORDING_ACME_ERRORS_H
#define WORDING_ACME_ERRORS_H

/* Each is followed by ": " and the CA's own text. */
#define ACME_ERROR_STATUS "the CA responded with status " /* and the number */
#define ACME_ERROR_ORDER "the order failed"
#define ACME_ERROR_VALIDATION_FORMAT "validation of %s failed" /* takes the name */

#endif
