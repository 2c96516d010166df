/* The backend settings that all importers write. */
#ifndef CTL_IMPORT_BACKEND_H
#define CTL_IMPORT_BACKEND_H

#include "ctl/import/conf.h"

/* Turns off outlier detection for an HTTP backend whose original has no passive checks. */
static inline void import_disable_outlier_detection(struct conf *backend)
{
	conf_comment(conf_bool(backend, "outlier_detection", false),
		"Remove the next line to eject servers that fail, hang or slow down.");
}

#endif
