#include "service/core/file_check.h"

#include <walrus/walrus_inspect.h>

#include "service/core/backend.h"
#include "service/core/points.h"

enum walrus_code service_check_files(struct service *service, struct walrus_error *error)
{
    points_use_log(service->points);
    enum walrus_code code = service->log != NULL ? walrus_log_check_files(service->log, error) : WALRUS_OK;
    points_leave_log(service->points);
    return code;
}
